"""Reads and writes scenario files: an experiment's settings and optional steps, in YAML."""

import copy
import json
import math
import os
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from harness.core.deployment.spec import KUBERNETES_FIELDS
from harness.core.errors import UsageError
from harness.core.fault import Fault, describe
from harness.core.scenario import Scenario, Step
from harness.core.settings.record import SCHEDULE_FIELDS, settings_of
from harness.core.version import numbers
from harness.parsers.duration import parse_duration_s
from kafka_chaos.cli.settings import is_text_setting, setting_for
from kafka_chaos.cli.single_values import QUOTE_RECORD
from kafka_chaos.configuration.app_checklist import case_step
from kafka_chaos.configuration.descriptions import (
    call,
    only_target,
    parse_event,
    parse_fault,
    parse_target,
)
from kafka_chaos.configuration.field_values import field_values
from kafka_chaos.configuration.secret_flags import hidden
from kafka_chaos.configuration.setting_text import write_flags
from kafka_chaos.configuration.upgrade import setting_name
from kafka_chaos.configuration.yaml_file import Mistake, Place, as_pairs, nearest, read_yaml, reject

FILL_IN = "FILL_IN"
"""`init` writes this where it cannot know a value."""

STAGES = "stages"

_STEPS = "steps"
_BEFORE_PATH = {
    "compose": "",
    "app_schema": "",
    "app_record": "@",
    "app_topic_schema": "[^=]*=",
    "app_topic_record": "[^=]*=@",
    "mirror_config": "",
}
"""The settings that can name a file, with a pattern for the text before its path."""
_PARTS: Mapping[str, Callable[[Any], object]] = {
    "at": parse_duration_s,
    "after": lambda text: parse_event(text, topic=""),
    "delay": parse_duration_s,
    "within": parse_duration_s,
    "fault": parse_fault,
    "target": lambda text: parse_target(text, topic=""),
    "hold": parse_duration_s,
    "case": case_step,
    "dense": lambda text: field_values(Step, {"dense": text.lower()}, owner="A step")["dense"],
}
"""The parser for each key of a step. An omitted topic means the run's topic."""
STEP_KEYS = tuple(_PARTS)
_REQUIRED = ("fault", "target", "hold")


def scenario_flags(scenario: Scenario) -> dict[str, Any]:
    """Return a scenario's settings as a scenario file has them, without its schedule."""
    settings, cluster = settings_of(scenario).without(*SCHEDULE_FIELDS, "steps"), scenario.cluster
    unused = () if cluster.kubernetes else KUBERNETES_FIELDS
    flags = write_flags(settings.without(*unused, *([] if numbers(cluster.kafka) else ["kafka"])))
    flags |= {STAGES: json.loads(flags[STAGES])} if STAGES in flags else {}
    return {name.replace("_", "-"): value for name, value in flags.items() if value != []}


def scenario_text(scenario: Scenario, seed: int) -> str:
    """Return a scenario file that repeats an experiment with the same steps.

    The scenario must use the topic of the registered scenario with the same name.
    """
    import yaml

    document = {**scenario_flags(scenario), "seed": seed}
    steps = [_step_document(step) for step in scenario.schedule.steps(seed, math.inf)]
    document |= {_STEPS: steps} if steps else {"faults": "none"}
    text: str = yaml.safe_dump(document, sort_keys=False, allow_unicode=True, width=100)
    return text


def _step_document(step: Step) -> dict[str, Any]:
    after = step.after
    waits = after and {
        "after": call(describe(after.event)),
        **({"delay": f"{after.delay_s:g}s"} if after.delay_s else {}),
        "within": f"{after.within_s:g}s",
    }
    return {
        **({"at": f"{step.at_s:g}s"} if step.at_s else {}),
        **(waits or {}),
        "fault": _fault_document(step.fault),
        "target": call(describe(step.target)),
        "hold": f"{step.hold_s:g}s",
        **({"dense": True} if step.dense else {}),
        **({"case": step.case.name} if step.case else {}),
    }


def _fault_document(fault: Fault) -> str | Mapping[str, Any]:
    """Return a fault as text or, if text cannot express a parameter, in the form of a plan."""
    described = describe(fault)
    given = {name: value for name, value in described["parameters"].items() if value is not None}
    if not any(isinstance(value, Mapping) for value in given.values()):
        return call(described)
    # The copy keeps YAML from writing a repeated value as an alias.
    return {**described, "parameters": copy.deepcopy(given)}


@dataclass(frozen=True, slots=True, kw_only=True)
class ScenarioFile:
    """A parsed scenario file.

    Attributes:
        settings: keyed by flag name, with underscores.
        steps: in the form that `parse_step` accepts.
        places: the line and column of each setting, keyed by its name as written.
    """

    path: Path
    settings: Mapping[str, Any] = field(default_factory=dict)
    steps: tuple[Mapping[str, Any], ...] | None = None
    mistakes: tuple[Mistake, ...] = ()
    places: Mapping[str, tuple[int, int]] = field(default_factory=dict)

    def reject(self, check: Callable[[str, Any], object] = lambda *_: None) -> None:
        """Raise UsageError with one line per mistake, if there are any.

        `check` receives each setting's name as written and its value, and may raise UsageError.
        """
        mistakes = list(self.mistakes)
        for name, (line, column) in self.places.items():
            own = setting_name(name)
            if own in self.settings:
                try:
                    check(name, self.settings[own])
                except UsageError as error:
                    mistakes.append(Mistake(line=line, column=column, message=str(error)))
        reject(self.path, mistakes)


def is_scenario_file(scenario: object) -> bool:
    """Return whether the value names a file rather than a registered scenario."""
    return isinstance(scenario, str) and scenario.lower().endswith((".yaml", ".yml"))


def read_scenario_file(path: Path) -> ScenarioFile:
    """Parse a file and collect its mistakes; raise UsageError if it is not readable YAML."""
    file = read_yaml(path, what="scenario file", is_text=is_text_setting)
    document, marks = file.document, file.marks
    if document is None or document == {}:
        message = (
            "The scenario file is empty: add a setting such as `duration: 60s`, or omit the file."
        )
        return ScenarioFile(path=path, mistakes=(file.mistake((), message),))
    if not isinstance(document, dict):
        mistake = Mistake(
            line=1, column=1, message="A scenario file must be a mapping of settings."
        )
        return ScenarioFile(path=path, mistakes=(mistake,))
    mistakes: list[Mistake] = []

    def note(place: Place, message: str) -> None:
        mistakes.append(file.mistake(place, message))

    settings = {}
    for name, written in document.items():
        if name == _STEPS:
            continue
        setting = setting_for(name)
        is_mapping = isinstance(written, dict) and setting is not None and setting.syntax == "pairs"
        value = as_pairs(written) if is_mapping else written
        value = json.dumps(value, default=str) if name == STAGES and value else value
        entries = value if isinstance(value, list) else [value]
        if any(re.search(rf"\b{FILL_IN}", str(entry)) for entry in entries):
            _note_unfilled(name, written, note)
        elif all(isinstance(entry, (str, bool, int, float)) for entry in entries):
            key = setting_name(str(name))
            settings[key] = _beside(path.parent, key, value)
        elif value is None:
            is_key = setting is not None and setting.name == "app_key"
            hint = f" For records without a key, write {name}: none." * is_key
            note((name,), f"{name} has no value.{hint}")
        elif setting is not None and setting.name == "app_record":
            note((name,), QUOTE_RECORD)
        else:
            hint = " Quote a template that begins with a brace." * str(name).startswith("app")
            note((name,), f"{name} must be a plain value or a list of plain values.{hint}")
    steps = _steps(document[_STEPS], note) if _STEPS in document else None
    return ScenarioFile(
        path=path,
        settings=settings,
        steps=steps,
        mistakes=tuple(mistakes),
        places={str(place[0]): mark for place, mark in marks.items() if len(place) == 1},
    )


def _note_unfilled(name: str, written: object, note: Callable[[Place, str], None]) -> None:
    stages = written if name == STAGES and isinstance(written, dict) else {}
    places: list[tuple[str, ...]] = [
        (name, str(stage), str(key))
        for stage, keys in stages.items()
        if isinstance(keys, dict)
        for key in keys
        if FILL_IN in str(keys[key])
    ]
    what = "by the value of" if written == FILL_IN else "in"
    for place in places or [(name,)]:
        note(place, f"Replace {FILL_IN} {what} {'.'.join(place)}, or remove the line.")


def _beside(folder: Path, name: str, value: object) -> object:
    """Look for a file beside the scenario file, unless the working directory has it."""
    if isinstance(value, list):
        return [_beside(folder, name, entry) for entry in value]
    match = name in _BEFORE_PATH and re.fullmatch(f"({_BEFORE_PATH[name]})([^#]+)(.*)", str(value))
    if not match or os.path.exists(match[2]) or not os.path.exists(folder / match[2]):
        return value
    return f"{match[1]}{folder / match[2]}{match[3]}"


def _steps(
    given: Any,  # noqa: ANN401 (what the file holds)
    note: Callable[[Place, str], None],
) -> tuple[Mapping[str, Any], ...]:
    if not isinstance(given, list) or not given:
        note((_STEPS,), "steps must be a list of steps, each with a fault, a target and a hold.")
        return ()
    return tuple(_step(step, (_STEPS, number), note) for number, step in enumerate(given))


def _step(given: Any, place: Place, note: Callable[[Place, str], None]) -> Mapping[str, Any]:  # noqa: ANN401
    """Return a step for `parse_step`; invalid keys are reported to `note` and omitted."""
    if not isinstance(given, dict):
        note(place, "A step must have a fault, a target and a hold.")
        return {}
    read: dict[str, Any] = {}
    for name, value in given.items():
        if name not in _PARTS:
            hint = nearest(str(name), _PARTS)
            note((*place, name), f"A step has no {name}.{hint} It has {', '.join(_PARTS)}.")
            continue
        written = value if name == "fault" and isinstance(value, dict) else str(value)
        written = hidden("faults", written) if name == "fault" else written
        try:
            parsed = _PARTS[name](written)
        except UsageError as error:
            note((*place, name), str(error))
        else:
            read[name] = parsed if isinstance(parsed, float | bool) else written
    if "target" not in given and "fault" in read and (target := only_target(read["fault"])):
        read["target"] = target
    if missing := [name for name in _REQUIRED if name not in {*given, *read}]:
        note(place, f"A step needs its {' and its '.join(missing)}.")
    if surplus := [name for name in ("delay", "within") if name in given and "after" not in given]:
        note((*place, surplus[0]), f"{surplus[0]} needs an event: name one with after.")
    after = {
        "event": read.get("after"),
        **({"delay_s": read["delay"]} if "delay" in read else {}),
        **({"within_s": read["within"]} if "within" in read else {}),
    }
    return {
        "at_s": read.get("at", 0.0),
        "hold_s": read.get("hold"),
        "fault": read.get("fault"),
        "target": read.get("target"),
        **({"after": after} if "after" in read else {}),
        **({"dense": True} if read.get("dense") else {}),
        **({"case": read["case"]} if "case" in read else {}),
    }

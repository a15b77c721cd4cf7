"""JSON Schemas of scenario, night and known files, with which an editor completes and checks them.

A schema checks each value by itself. Only `validate` checks limits, parameters and combinations.
"""

import json
import re
from collections.abc import Iterable
from textwrap import indent
from typing import Any

from harness.core.app.case import CASES
from harness.core.app.stages import KEYS_OF_STAGE
from harness.core.clients.adapters import ADAPTERS
from harness.core.event import EVENTS
from harness.core.fault import FAULTS, TARGETS
from harness.core.pattern import PATTERNS
from harness.core.settings.declaration import CALLS, Setting
from harness.core.workload import WORKLOADS
from harness.parsers.duration import UNIT_WORDS
from harness.parsers.spellings import SWITCHES
from kafka_chaos.cli.defaults import help_and_default
from kafka_chaos.cli.known_file import BUILTIN, FIELDS, FINGERPRINT, REQUIRED
from kafka_chaos.cli.scenario_file import STAGES, STEP_KEYS
from kafka_chaos.cli.single_values import COMMANDS
from kafka_chaos.cli.sources import all_settings
from kafka_chaos.configuration.field_values import choices_of
from kafka_chaos.configuration.setting_text import BY_NAME
from kafka_chaos.configuration.upgrade import RENAMED

Schema = dict[str, Any]

KINDS = ("scenario", "night", "known")
_PLAIN: Schema = {"type": ["string", "number", "boolean"]}
_PLAIN_OR_LIST: Schema = {"type": [*_PLAIN["type"], "array"], "items": _PLAIN}
_LINES_TO_DEPTH = 2
_NUMBER = r"\d+(\.\d+)?"


def schema_text(kind: str, root: Any) -> str:  # noqa: ANN401 (click's own)
    """Return the schema of one of KINDS. `root` is the group of all commands."""
    schema = _known() if kind == "known" else _settings_file(root, is_night=kind == "night")
    head = {"$schema": "http://json-schema.org/draft-07/schema#", "title": title_of(kind)}

    def text_of(value: object, depth: int) -> str:
        """One line for each setting keeps the file short, and its changes readable."""
        if not isinstance(value, dict) or depth == _LINES_TO_DEPTH:
            return json.dumps(value, ensure_ascii=False)
        lines = (f"{json.dumps(key)}: {text_of(each, depth + 1)}" for key, each in value.items())
        return "{\n" + indent(",\n".join(lines), "  ") + "\n}"

    return text_of(head | schema, 0) + "\n"


def title_of(kind: str) -> str:
    return f"kafka-chaos {kind} file"


def _settings_file(root: Any, *, is_night: bool) -> Schema:  # noqa: ANN401 (click's own)
    definitions, spellings = _shared_definitions(), {}
    keys: dict[str, Schema] = {}
    for name, parameter in all_settings(root).items():
        setting = BY_NAME.get(name)
        if is_night and setting is None and name != "scenario":
            continue
        key = name.replace("_", "-")
        value = _value(setting) if setting else _reference("integer") if name == "seed" else _PLAIN
        if "anyOf" in value:
            definitions[key], value = value, _reference(key)
        meaning, default = help_and_default(parameter)
        keys[key] = {
            "description": meaning + f" Default: {default}." * bool(default),
            "anyOf": _forms(setting, value, is_night=is_night),
        }
        # Other spellings are accepted, but not suggested.
        known = [name, *(old for old, new in RENAMED.items() if new == name)]
        if "_" in "".join(known):
            pattern = "|".join(each.replace("_", "[-_]") for each in known)
            spellings[f"^({pattern})$"] = {"$ref": f"#/properties/{key}"}
    if is_night:
        names = "|".join([*(f"^{key}$" for key in keys), *spellings])
        keys["exclude"] = {
            "description": "Combinations to skip.",
            "type": ["array", "null"],
            "items": {"type": "object", "minProperties": 1, "propertyNames": {"pattern": names}},
        }
    else:
        keys["steps"] = {"type": "array", "minItems": 1, "items": _step()}
    return {
        "type": "object",
        "minProperties": int(not is_night),
        "properties": keys,
        "patternProperties": spellings,
        "additionalProperties": False,
        "definitions": definitions,
    }


def _forms(setting: Setting | None, value: Schema, *, is_night: bool) -> list[Schema]:
    """Return the ways to write a setting: one value, several, and in a night file alternatives."""
    takes_many = setting is None or setting.is_list or setting.is_repeatable
    takes_many = takes_many or bool(setting and setting.name in COMMANDS)
    forms = [value, {"type": "array", "items": value, **({} if takes_many else {"maxItems": 1})}]
    if setting and setting.syntax == "pairs":
        forms.append({"type": "object", "additionalProperties": _PLAIN_OR_LIST})
    if setting and setting.name == STAGES:
        keys = dict.fromkeys(KEYS_OF_STAGE, _PLAIN_OR_LIST)
        stage = {"type": "object", "properties": keys, "additionalProperties": False}
        return [value, {"type": "object", "minProperties": 1, "additionalProperties": stage}]
    if not is_night:
        return forms
    alternatives = {"type": "array", "minItems": 1, "items": {"anyOf": forms}}
    weights = {"propertyNames": value, "additionalProperties": _reference("number")}
    return [*forms, alternatives, {"type": "object", "minProperties": 1, **weights}]


def _value(setting: Setting) -> Schema:
    if setting.syntax in ("duration", "durations", "pairs", *CALLS):
        return _reference(setting.syntax)
    if setting.name == "workload":
        return _names([*WORKLOADS])
    if setting.name == "app_cases":
        return _names([*CASES, "default", "all"], is_list=True)
    if setting.name == "client":
        return _names([*ADAPTERS, "librdkafka", "java"], then="(:.+)?")
    if setting.name == "acks":
        return {"anyOf": [*_names(choices_of(setting.type))["anyOf"], {"enum": [0, 1, -1, "-1"]}]}
    if choices := choices_of(setting.type):
        return _reference("switch") if setting.type is bool else _names(choices)
    return {int: _reference("integer"), float: _reference("number")}.get(setting.type, _PLAIN)


def _shared_definitions() -> dict[str, Schema]:
    units = "|".join(map(_any_case, UNIT_WORDS.values()))
    duration = rf"({_NUMBER} ?({units}) ?)+"
    calls = {
        "faults": [*FAULTS, "none"],
        "targets": TARGETS,
        "patterns": PATTERNS,
        "events": EVENTS,
    }
    return {
        "integer": _text(r"-?[\d_]+", {"type": "integer"}),
        "number": _text(f"-?{_NUMBER}", {"type": "number"}),
        "duration": _text(f"{duration}|0", {"const": 0}),
        "durations": _text(rf"(({duration}|{_NUMBER}) ?(-|–|\.\.|to) ?)?{duration}"),
        "pairs": {"anyOf": [{"type": "string", "pattern": "^[^=]+="}]},
        "switch": _text(
            "|".join(map(_any_case, SWITCHES)), {"enum": ["on", "off", True, False, 0, 1]}
        ),
        **{
            f"{name}-call": _names(names, then=r"\s*(\(.*\))?", is_list=True)
            for name, names in calls.items()
        },
    }


def _step() -> Schema:
    values = dict.fromkeys(("at", "delay", "within", "hold"), _reference("duration")) | {
        "fault": {"anyOf": [_reference("faults-call"), {"type": "object"}]},
        "target": _reference("targets-call"),
        "after": _reference("events-call"),
        "dense": _reference("switch"),
    }
    return {
        "type": "object",
        "properties": {key: values.get(key, _PLAIN) for key in STEP_KEYS},
        "additionalProperties": False,
        "required": ["fault", "hold"],
        "dependencies": {"delay": ["after"], "within": ["after"]},
    }


def _known() -> Schema:
    version = {"type": ["string", "number"]}
    values: dict[str, Schema] = {
        "fingerprint": {"type": "string", "pattern": f"^(?!control-){FINGERPRINT.pattern}$"},
        "why": {"type": "string", "minLength": 1},
        "versions": {"anyOf": [version, {"type": ["array", "null"], "items": version}]},
        "until": {"type": ["string", "null"], "pattern": r"^\d{4}-\d\d-\d\d$"},
    }
    entry = {
        "type": "object",
        "required": REQUIRED,
        "additionalProperties": False,
        "properties": {key: values.get(key, {"type": ["string", "null"]}) for key in FIELDS},
    }
    return {"type": ["array", "null"], "items": {"anyOf": [{"const": BUILTIN}, entry]}}


def _reference(name: str) -> Schema:
    name = f"{name}-call" if name in CALLS else name
    return {"$ref": f"#/definitions/{name}"}


def _text(pattern: str, *others: Schema) -> Schema:
    return {"anyOf": [*others, {"type": "string", "pattern": rf"^\s*({pattern})\s*$"}]}


def _names(names: Iterable[str], then: str = "", *, is_list: bool = False) -> Schema:
    """The usual spellings are suggested, and those of `matching_choice` are accepted."""
    names = sorted(names)
    spellings = "|".join("[-_]?".join(map(_any_case, re.split("[-_]", name))) for name in names)
    one = f"({spellings}){then}"
    return _text(rf"({one}\s*(,\s*|$))+" if is_list else one, {"enum": names})


def _any_case(pattern: str) -> str:
    """JSON Schema's patterns have no flags."""
    return re.sub("[a-z]", lambda letter: f"[{letter[0]}{letter[0].upper()}]", pattern)

"""Parse faults, targets, events, patterns and steps from text and from plans.

The text form is `name` or `name(value, parameter=value, …)`; unnamed values fill the first
parameters. The mapping form is what `describe` returns. `topic` is the default for an entry that
has a topic and whose text names none. Groups of node ids are written `1+2/3`. Invalid input raises
UsageError.
"""

import json
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import MISSING, fields
from pathlib import Path
from typing import Any, TypeVar

from harness.core.errors import UsageError
from harness.core.event import EVENTS, Event
from harness.core.fault import FAULTS, TARGETS, Fault, Target, describe, parameter_text
from harness.core.fault_hooks import fault_hooks
from harness.core.pattern import PATTERNS, Pattern
from harness.core.scenario import After, Step
from harness.core.secrets.commands import hide_passwords
from harness.core.settings.declaration import Setting
from harness.core.settings.record import RUN_TOPIC
from harness.core.support.input_limits import (
    MAX_DURATION_S,
    MAX_NESTING,
    MAX_PLAN_BYTES,
    MAX_STEPS,
    MAX_VALUE_CHARS,
    nesting,
    read_limited,
)
from harness.core.support.registry import Registry
from harness.journals.parsing import parse
from harness.journals.plan import Plan
from harness.journals.run_dir import SCHEMA
from harness.parsers.spellings import matching_choice, registered_spelling
from kafka_chaos.configuration.app_checklist import case_step
from kafka_chaos.configuration.field_values import field_values

_Entry = TypeVar("_Entry")
_QUOTED = r'''"(?=(?:\\.|[^"\\])*?[,()])(?:\\["\\nt]|[^"\\])*"'''
"""A value with a comma or a parenthesis is written as a JSON string."""
_ARGUMENT = re.compile(rf"\s*(?:[\w-]+\s*=\s*)?{_QUOTED}\s*(?=,|$)|[^,]+")
_CALL = re.compile(rf"(?:\((?>(?:(?<=[(,=])\s*{_QUOTED}(?=\s*[,)])|[^()])*)\)|[^,])+")


def split_calls(text: str) -> tuple[str, ...]:
    """Split a list of faults or targets at the commas outside parentheses."""
    if len(text) > MAX_VALUE_CHARS:
        raise UsageError(
            f"The list {text[:20]!r}… is longer than the limit of {MAX_VALUE_CHARS:,} characters."
        )
    return tuple(part.strip() for part in _CALL.findall(text) if part.strip())


def _split_argument(part: str) -> tuple[str | None, str]:
    """Return an argument's name, if it has one, and its value."""
    named = re.fullmatch(r"(?s)([\w-]+)\s*=\s*(.*)", part.strip())
    name, value = named.groups() if named else (None, part.strip())
    return name, json.loads(value, strict=False) if re.fullmatch(_QUOTED, value) else value


def hide_fault_passwords(text: str) -> str:
    """Apply `hide_passwords` to the commands in a list of faults."""

    def in_argument(match: re.Match[str]) -> str:
        name, value = _split_argument(match[0])
        if (hidden := hide_passwords(value)) == value:
            return match[0]
        return f"{name + '=' if name else ''}{parameter_text('', hidden)}"

    def in_call(match: re.Match[str]) -> str:
        own = re.fullmatch(r"(?is)(\s*own[_-]?command\s*\()(.*)(\)\s*)", match[0])
        return f"{own[1]}{_ARGUMENT.sub(in_argument, own[2])}{own[3]}" if own else match[0]

    return _CALL.sub(in_call, text) if len(text) <= MAX_VALUE_CHARS else text


def parse_calls(setting: Setting, calls: Sequence[str | Mapping[str, Any]]) -> tuple[Any, ...]:
    """Parse a setting's faults, targets or patterns. The word `none` stands for no faults."""
    if setting.syntax == "targets":
        return tuple(parse_target(each, topic=RUN_TOPIC) for each in calls)
    if setting.syntax == "patterns":
        return tuple(map(parse_pattern, calls))
    others = [each for each in calls if not (isinstance(each, str) and each.lower() == "none")]
    if 0 < len(others) < len(calls):
        raise UsageError("`none` cannot be combined with a fault: leave one of them out.")
    if not calls and setting.name == "faults":
        raise UsageError("A mix needs at least one fault and one target.")
    return tuple(map(parse_fault, others))


def parse_steps(given: Sequence[Mapping[str, Any]] | None) -> tuple[Step, ...] | None:
    return None if given is None else tuple(parse_step(step, topic=RUN_TOPIC) for step in given)


def parse_fault(given: str | Mapping[str, Any]) -> Fault:
    return _parse(given, FAULTS)


def parse_pattern(given: str | Mapping[str, Any]) -> Pattern:
    return _parse(given, PATTERNS)


def parse_event(given: str | Mapping[str, Any], *, topic: str | None = None) -> Event:
    return _parse(given, EVENTS, topic=topic)


def parse_target(given: str | Mapping[str, Any], *, topic: str | None = None) -> Target:
    return _parse(given, TARGETS, topic=topic)


def _parse(
    given: str | Mapping[str, Any],
    registry: Registry[Callable[..., _Entry]],
    *,
    topic: str | None = None,
) -> _Entry:
    if not isinstance(given, str):
        if not _is_description(given):
            raise UsageError(
                f"{given!r} is not a valid {registry.kind}: it needs a name and parameters."
            )
        return _instantiate(registry, given["name"], given["parameters"])
    match = re.fullmatch(r"\s*([\w-]+)\s*(?:\((.*)\))?\s*", given)
    if match is None:
        raise UsageError(
            f"{given!r} is not a valid {registry.kind}: write name, name(value) or "
            "name(parameter=value)."
        )
    entry = registered_spelling(match[1], registry)
    kind: Any = registry[entry]
    known = [field.name for field in fields(kind)]
    unnamed = iter(known)
    parameters: dict[str, str] = {}
    for part in filter(None, map(str.strip, _ARGUMENT.findall(match[2] or ""))):
        written, value = _split_argument(part)
        name = matching_choice(written, known) if written else next(unnamed, "")
        if not name or name in parameters:
            raise UsageError(
                f"{part!r} in {given!r} is one value too many: the {registry.kind} {match[1]} has "
                f"{', '.join(known) or 'no parameters'}."
            )
        parameters[name] = value
    if topic is not None and "topic" in known:
        parameters.setdefault("topic", topic)
    return _instantiate(registry, entry, parameters)


def _is_description(given: object) -> bool:
    return (
        isinstance(given, Mapping)
        and isinstance(given.get("name"), str)
        and isinstance(given.get("parameters"), Mapping)
    )


def _is_seconds(value: object) -> bool:
    is_number = not isinstance(value, bool)
    return is_number and isinstance(value, (int, float)) and 0 <= value <= MAX_DURATION_S


def _instantiate(
    registry: Registry[Callable[..., _Entry]], name: str, parameters: Mapping[str, Any]
) -> _Entry:
    kind: Any = registry[name]
    owner = f"The {registry.kind} {name}"
    if isinstance(groups := parameters.get("groups"), str) and _has_node_groups(kind):
        parameters = {**parameters, "groups": _parse_groups(groups, owner=owner)}
    if hasattr(kind, "failpoint") and isinstance(parameters.get("file"), str):
        from kafka_chaos.configuration.failpoint_file import with_definition

        parameters = with_definition(parameters)
    values = field_values(kind, parameters, owner=owner)
    missing = [
        field.name
        for field in fields(kind)
        if field.default is MISSING
        and field.default_factory is MISSING
        and field.name not in values
    ]
    if missing:
        raise UsageError(f"{owner} needs {', '.join(missing)}: write {name}({missing[0]}=…).")
    entry: _Entry = kind(**values)
    return entry


def _has_node_groups(kind: type) -> bool:
    return any(field.type == tuple[tuple[int, ...], ...] for field in fields(kind))


def _parse_groups(text: str, *, owner: str) -> list[list[int]]:
    if not re.fullmatch(r"\d{1,9}(\s*[+/]\s*\d{1,9})*", text, re.ASCII):
        raise UsageError(f"{owner}: groups={text!r}: write node ids as in groups=1+2/3+4+5.")
    return [[int(node) for node in group.split("+")] for group in text.split("/")]


def call(described: Mapping[str, Any]) -> str:
    """Format the result of `describe` as text that the `parse_` functions accept."""
    values = {
        name: parameter_text(name, value)
        for name, value in described["parameters"].items()
        if value not in (None, (), [])
    }
    text = ", ".join(f"{name}={value}" for name, value in values.items())
    return f"{described['name']}({text})" if text else str(described["name"])


def only_target(fault: str | Mapping[str, Any]) -> str | None:
    """Return the target that a step may leave out, because its fault has a target of its own."""
    target = fault_hooks(parse_fault(fault)).own_target
    return None if target is None else call(describe(target))


def parse_step(given: Mapping[str, Any], *, topic: str | None = None) -> Step:
    """Parse a step of plan.json. Its fault, target and event may be in either form."""
    known = {"at_s", "hold_s", "fault", "target", "after", "id", "pattern", "dense", "case"}
    if unknown := sorted(set(given) - known):
        raise UsageError(f"A step has no {', '.join(unknown)}: it has {', '.join(sorted(known))}.")
    if "target" not in given and "fault" in given and (target := only_target(given["fault"])):
        given = {**given, "target": target}
    if missing := [name for name in ("fault", "target", "hold_s") if name not in given]:
        raise UsageError(f"A step lacks its {', '.join(missing)}: {dict(given)}.")
    after = given.get("after")
    seconds = _seconds(given, ("at_s", "hold_s"), default_s=0.0)
    return Step(
        at_s=seconds["at_s"],
        hold_s=seconds["hold_s"],
        fault=parse_fault(given["fault"]),
        target=parse_target(given["target"], topic=topic),
        after=None if after is None else _after(after, topic),
        case=case_step(str(given["case"])).case if given.get("case") else None,
        pattern=str(given.get("pattern", "")),
        **field_values(Step, {"dense": given.get("dense")}, owner="A step"),
    )


def _after(given: Any, topic: str | None) -> After:  # noqa: ANN401 (whatever a file holds)
    if not isinstance(given, Mapping) or "event" not in given:
        raise UsageError(f"The `after` of a step names no event: {given!r}.")
    event = parse_event(given["event"], topic=topic)
    return After(event=event, **_seconds(given, ("delay_s", "within_s")))


def _seconds(
    given: Mapping[str, Any], names: tuple[str, ...], *, default_s: float | None = None
) -> dict[str, float]:
    """Return the named values that are present, each validated as non-negative seconds."""
    seconds = {}
    for name in names:
        value = given.get(name, default_s)
        if value is None:
            continue
        if not _is_seconds(value):
            raise UsageError(f"The {name} of a step must be a number of seconds, not {value!r}.")
        seconds[name] = float(value)
    return seconds


def read_plan(path: Path) -> Plan:
    """Read a plan that the user names, or raise UsageError."""
    too_deep = f"The plan {path} is nested deeper than the limit of {MAX_NESTING} levels."
    try:
        document = json.loads(read_limited(path, what="plan", max_bytes=MAX_PLAN_BYTES))
    except RecursionError:
        raise UsageError(too_deep) from None
    except (OSError, ValueError) as error:
        raise UsageError(
            f"{path} is not a readable plan ({error}): write one with `kafka-chaos plan "
            "--seed 7 --json`."
        ) from error
    if nesting(document) > MAX_NESTING:
        raise UsageError(too_deep)
    schema = document.get("schema", 1) if isinstance(document, dict) else 1
    if schema not in range(1, SCHEMA + 1):
        raise UsageError(
            f"The plan {path} has schema {schema!r}, which this version of kafka-chaos does not "
            "know: use the version that wrote it."
        )
    required = {
        "scenario": str,
        "seed": int,
        "duration_s": (int, float),
        "max_at_once": int,
        "steps": list,
    }
    for name, kind in required.items():
        if not isinstance(document, dict) or not isinstance(document.get(name), kind):  # type: ignore[arg-type]  # a class or several
            raise UsageError(f"{path} is not a plan: {name} is missing or has the wrong type.")
    if not all(isinstance(step, dict) for step in document["steps"]):
        raise UsageError(f"{path} is not a plan: one of its steps is not an object.")
    if not _is_seconds(document["duration_s"]):
        raise UsageError(f"The duration_s of {path} is not between 0 and {MAX_DURATION_S:,}.")
    if len(document["steps"]) > MAX_STEPS:
        raise UsageError(f"The plan {path} has more than the limit of {MAX_STEPS:,} steps.")
    return parse(Plan, {name: document[name] for name in required})

"""Read and write settings in the syntax of flags, which variables and files share."""

import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from typing import Any

from harness.core.errors import UsageError
from harness.core.fault import brief
from harness.core.scenario import step_json
from harness.core.settings.declaration import CALLS, Setting
from harness.core.settings.record import (
    RUN_TOPIC,
    SCHEDULE_FIELDS,
    RunSettings,
    all_settings,
    by_field,
    settings,
)
from harness.core.workload import WORKLOADS
from harness.parsers.client_overrides import parse_overrides
from harness.parsers.duration import parse_duration_s, parse_range_s
from harness.parsers.spellings import matching_choice, registered_spelling
from harness.parsers.topic_config import parse_topic_config
from kafka_chaos.configuration.client_settings import with_producer_keys
from kafka_chaos.configuration.descriptions import parse_calls, parse_steps, split_calls
from kafka_chaos.configuration.field_values import choices_of, field_values
from kafka_chaos.configuration.secret_flags import hidden
from kafka_chaos.configuration.skip import skipped_names
from kafka_chaos.configuration.stated_contract import split_topic_config

BY_NAME: Mapping[str, Setting] = {setting.name: setting for setting in all_settings()}
BY_FIELD: Mapping[str, Setting] = by_field()
SCHEDULE_NAMES = frozenset(BY_FIELD[field].name for field in SCHEDULE_FIELDS)

_KAFKA_KEYS: Mapping[str, Callable[[Any], object]] = {
    "producer_config": lambda pairs: with_producer_keys(settings(producer_config=pairs)),
    "consumer_config": partial(parse_overrides, "consumer"),
    "topic_config": lambda pairs: parse_topic_config(split_topic_config(pairs)[1]),
}
"""These check the keys of a setting, so that a mistake in a file is reported with its line."""
_KEYWORDS = {"app_lanes": ["auto"], "app_endpoint": ["auto"]}
"""The choices of the settings that also take other values."""


def read_flags(flags: Mapping[str, Any]) -> RunSettings:
    """Return the record for values by flag name, with `scenario` and `steps`. Raises UsageError."""
    values = {
        setting.field: read_value(setting, flags[name])
        for name, setting in BY_NAME.items()
        if flags.get(name) is not None
    }
    steps = parse_steps(flags.get("steps"))
    return settings(scenario=flags.get("scenario") or None, steps=steps, **values)


def read_value(setting: Setting, given: Any) -> Any:  # noqa: ANN401 (any flag's value)
    """Return a flag's value with the type of its field and no passwords. Raises UsageError."""
    given = hidden(setting.name, given)
    if setting.syntax in CALLS:
        return parse_calls(setting, split_calls(given))
    value = {setting.field: _parse(setting, given)}
    typed = field_values(setting.owner, value, owner=f"The setting {setting.flag}")[setting.field]
    if check := _KAFKA_KEYS.get(setting.field):
        check(typed)
    return typed


def _parse(setting: Setting, given: Any) -> Any:  # noqa: ANN401 (any flag's value)
    match setting.syntax:
        case "duration" if setting.may_be_zero and str(given) in ("0", "0s", "0ms"):
            return 0.0
        case "duration":
            seconds = parse_duration_s(str(given))
            return round(seconds * 1000) if setting.field.endswith("_ms") else seconds
        case "durations":
            return parse_range_s(str(given))
        case "pairs":
            return tuple(pair(setting.flag, text) for text in given)
        case "files" | "names":
            return tuple(map(str, given if isinstance(given, list | tuple) else [given]))
        case "list":
            return skipped_names(given)
    if setting.name == "app_service" and "," in str(given):
        raise several_values(setting.name)
    return spelled(setting, given) if isinstance(given, str) else given


def spelled(setting: Setting, text: str) -> str:
    """Return the usual spelling of one value, such as sasl_ssl for SASL_SSL."""
    if setting.name in ("kafka", "mirror_maker"):
        return re.sub(r"^[vV](?=\d)", "", text.strip())
    if setting.name == "workload":
        return "all" if text.lower() == "all" else registered_spelling(text, WORKLOADS)
    if setting.name == "app_cases":
        return text.lower()
    return matching_choice(text, _KEYWORDS.get(setting.name) or choices_of(setting.type))


def pair(flag: str, text: str) -> tuple[str, str]:
    """Split a flag's KEY=VALUE, or raise UsageError."""
    key, sign, value = (part.strip() for part in text.partition("="))
    if not key or not sign:
        raise UsageError(f"{flag} {text!r} is not KEY=VALUE.")
    return key, value


def several_values(name: str) -> UsageError:
    return UsageError(f"--{name.replace('_', '-')} has several values, but a run takes only one.")


def write_flags(record: RunSettings) -> dict[str, Any]:
    """Return the JSON from which `read_flags` reads the record, apart from fields without flags."""
    flags = {
        "scenario": record.scenario,
        **{name: write_value(each, record.get(each.field)) for name, each in BY_NAME.items()},
        "steps": None if record.steps is None else list(map(step_json, record.steps)),
    }
    return {name: value for name, value in flags.items() if value is not None}


def write_value(setting: Setting, value: Any) -> Any:  # noqa: ANN401 (any field's value)
    """Return a field's value as a flag takes it; None if it is unset or no flag can express it."""
    match setting.syntax:
        case _ if value is None:
            return None
        case "duration" if value or setting.may_be_zero:
            return f"{value}ms" if setting.field.endswith("_ms") else f"{value:.15g}s"
        case "durations":
            return "{:.15g}s-{:.15g}s".format(*value)
        case "pairs":
            return [f"{key}={text}" for key, text in value]
        case "files" | "names":
            return [value] if isinstance(value, str) else list(value)
        case "list" if value:
            return ",".join(value)
        case "faults" | "targets" | "patterns":
            return ",".join(map(_call, value)) or "none"
        case "text":
            return {True: "on", False: "off"}[value] if isinstance(value, bool) else value
    return None


def _call(part: Any) -> str:  # noqa: ANN401 (a fault, target or pattern)
    return brief(replace(part, topic=None) if getattr(part, "topic", None) == RUN_TOPIC else part)

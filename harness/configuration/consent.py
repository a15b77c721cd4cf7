"""The settings that a stored run or campaign may not supply without the user's consent.

They execute commands or code, read the user's files, or name systems outside the run.
"""

import json
from collections.abc import Iterator, Mapping
from typing import Any, Literal, get_origin, get_type_hints

from harness.configuration.descriptions import means_none, parse_fault, split_calls
from harness.core.builds.upgrade_paths import is_release
from harness.core.fault import describe

_PREFIXES = (
    "app", "compose", "bootstrap", "kube", "allow_", "agent_image", "image", "client_c",
    "kafka_dist", "kafka_patch", "upgrade_patch",
)  # fmt: skip
_OF_FAULTS = ("breaks", "heals", "sees", "patch", "file", "definition")


def needing_consent(settings: Mapping[str, Any]) -> list[str]:
    """Return a printable line for each such setting among flags, or the fields of `Overrides`."""
    # JSON escapes the control characters with which a value could hide its text in a terminal.
    return [json.dumps(dict([each]), default=str)[1:-1] for each in _found(settings)]


def _found(settings: Mapping[str, Any]) -> Iterator[tuple[str, object]]:
    for name, value in settings.items():
        if not value:
            continue
        if name in ("faults", "dense_faults", "fault"):
            yield from _in_faults([value] if name == "fault" else value)
        elif name in ("cluster", "workload", "steps"):
            for part in value if isinstance(value, list | tuple) else [value]:
                yield from _found(part) if isinstance(part, Mapping) else ()
        elif _is_unsafe(name, value):
            yield name, value


def _is_unsafe(name: str, value: object) -> bool:
    if name == "client":
        kind, _, version = (part.strip() for part in str(value).partition(":"))
        return kind == "command" or bool(version and not is_release(version))
    if name in ("to", "upgrade_to"):
        return not is_release(str(value))
    is_number = isinstance(value, int | float) and not isinstance(value, bool)
    return name.startswith(_PREFIXES) and not is_number


def _in_faults(given: Any) -> Iterator[tuple[str, object]]:  # noqa: ANN401 (text or JSON)
    calls = split_calls(given) if isinstance(given, str) else given
    # Parsing resolves every spelling of a fault and of its parameters.
    for fault in () if means_none(calls) else map(parse_fault, calls):
        described, types = describe(fault), get_type_hints(type(fault))
        for name, value in described["parameters"].items():
            is_choice = get_origin(types.get(name)) is Literal
            if value and not is_choice and (name in _OF_FAULTS or _is_unsafe(name, value)):
                yield f"{described['name']}.{name}", value

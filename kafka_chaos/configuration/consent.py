"""The settings that a stored run or campaign may not supply without the user's consent.

They execute commands or code, read the user's files, or name systems outside the run.
"""

import json
from collections.abc import Iterator
from typing import Literal, get_origin, get_type_hints

from harness.core.builds.upgrade_paths import is_release
from harness.core.fault import describe
from harness.core.settings.record import RunSettings

_PREFIXES = (
    "app",
    "compose",
    "bootstrap",
    "kube",
    "allow_",
    "agent_image",
    "image",
    "client_c",
    "kafka_dist",
    "kafka_patch",
    "upgrade_patch",
    "stages",
    "mirror_config",
)
_OF_FAULTS = ("breaks", "heals", "sees", "patch", "file", "definition")


def needing_consent(settings: RunSettings) -> list[str]:
    """Return a printable line for each such setting."""
    # JSON escapes the control characters with which a value could hide its text in a terminal.
    return [json.dumps(dict([each]), default=str)[1:-1] for each in _found(settings)]


def _found(settings: RunSettings) -> Iterator[tuple[str, object]]:
    clients = settings.only("client", "client_cmd").given()
    for values in (settings.cluster, settings.workload, settings.program, clients):
        yield from (each for each in values.items() if each[1] and _is_unsafe(*each))
    of_mix = (*settings.faults.get("faults", ()), *settings.faults.get("dense_faults", ()))
    for fault in (*of_mix, *(step.fault for step in settings.steps or ())):
        described, types = describe(fault), get_type_hints(type(fault))
        for name, value in described["parameters"].items():
            is_choice = get_origin(types.get(name)) is Literal
            if value and not is_choice and (name in _OF_FAULTS or _is_unsafe(name, value)):
                yield f"{described['name']}.{name}", value


def _is_unsafe(name: str, value: object) -> bool:
    if name == "client":
        kind, _, version = (part.strip() for part in str(value).partition(":"))
        return kind == "command" or bool(version and not is_release(version))
    if name in ("to", "upgrade_to"):
        return not is_release(str(value))
    is_number = isinstance(value, int | float) and not isinstance(value, bool)
    return name.startswith(_PREFIXES) and not is_number

"""The stages of a pipeline, and the setting `stages` that describes them."""

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from graphlib import CycleError, TopologicalSorter
from typing import Any, Literal, get_args

from harness.core.app.outputs import DUMP, ENDPOINT, FEED
from harness.core.errors import UsageError
from harness.core.secrets.commands import hide_passwords
from harness.core.support.input_limits import MAX_NESTING, decode_json, nesting

Guarantee = Literal["at-least-once", "exactly-once", "at-most-once"]

KEYS_OF_STAGE = ("command", "service", "input", "output", "instances", "guarantee")
MAX_STAGES, MAX_INSTANCES = 8, 16
_MAX_OUTPUTS = 30
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,62}")
_OWN_FOLDERS = ("state",)
"""The folder `app` of a run has these beside the folder of each stage."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Stage:
    """One program of a pipeline. `inputs` may have FEED, and `outputs` DUMP and ENDPOINT."""

    name: str
    command: str | None = None
    service: str | None = None
    instances: int
    inputs: tuple[str, ...]
    outputs: tuple[str, ...]
    guarantee: Guarantee


def settings_by_stage(given: object) -> dict[str, Mapping[object, object]]:
    """Return a mapping of stages, given as such or as JSON. Raises UsageError."""
    stages: Any
    try:
        stages = decode_json(given) if isinstance(given, str) else given
    except ValueError:
        stages = None
    is_mapping = isinstance(stages, Mapping) and stages and nesting(stages) <= MAX_NESTING
    if not (is_mapping and all(isinstance(own, Mapping) for own in stages.values())):
        raise UsageError(
            "stages must map the name of each stage to its settings, as in {billing: {command: "
            "./billing, input: orders, output: invoices}}. A flag takes that as JSON."
        )
    return {str(name): own for name, own in stages.items()}


def stored_stages(given: object) -> str:
    """Return a mapping of stages, or its JSON, as JSON without passwords. Raises UsageError."""
    return json.dumps(
        {
            name: {str(key): _stored(key, value) for key, value in own.items()}
            for name, own in settings_by_stage(given).items()
        },
        default=str,
        ensure_ascii=False,
    )


def _stored(key: object, value: object) -> object:
    """A scenario file has its numbers as text."""
    if key == "instances":
        return str(value)
    return hide_passwords(value) if key == "command" and isinstance(value, str) else value


def parse_stages(
    stored: str, *, instances: int, guarantee: Guarantee, others: Sequence[str]
) -> tuple[Stage, ...]:
    """Return the stages, each after those that write its inputs. Raises UsageError.

    `instances` and `guarantee` are the run's. `others` are those of FEED, DUMP and ENDPOINT that
    the run has, which a stage names without their parentheses.
    """
    default: Guarantee = "at-most-once" if guarantee == "at-most-once" else "at-least-once"
    stages = {
        name: _stage(name, {"instances": instances, "guarantee": default, **own}, others)
        for name, own in json.loads(stored).items()
    }
    outputs = {name for stage in stages.values() for name in stage.outputs}
    if len(stages) > MAX_STAGES or len(outputs) > _MAX_OUTPUTS:
        raise UsageError(f"A pipeline has at most {MAX_STAGES} stages and {_MAX_OUTPUTS} outputs.")
    _check_places(list(stages.values()), others)
    for stage in stages.values():
        if stage.guarantee == "at-most-once" != guarantee:
            raise UsageError(
                f"The stage {stage.name} may lose records, so the pipeline cannot be {guarantee}: "
                "set its guarantee to at-most-once too. The other stages can keep their own."
            )
    writers = {
        stage.name: [each.name for each in stages.values() if {*each.outputs} & {*stage.inputs}]
        for stage in stages.values()
    }
    try:
        return tuple(stages[name] for name in TopologicalSorter(writers).static_order())
    except CycleError as error:
        raise UsageError(
            f"The stages form a cycle: {' → '.join(error.args[1])}. Leave out retry topics."
        ) from error


def _stage(name: str, given: Mapping[str, Any], others: Sequence[str]) -> Stage:
    def wrong(problem: str) -> UsageError:
        return UsageError(f"The stage {name} {problem}.")

    if not _NAME.fullmatch(name) or name in _OWN_FOLDERS:
        raise UsageError(f"{name!r} cannot name a stage: use letters, digits and hyphens.")
    if unknown := [key for key in given if key not in KEYS_OF_STAGE]:
        raise wrong(f"has no setting {unknown[0]}. It has {', '.join(KEYS_OF_STAGE)}")
    command, service = programs = given.get("command"), given.get("service")
    if [isinstance(each, str) and bool(each.strip()) for each in programs if each] != [True]:
        raise wrong("needs either a command or a service, as one string")
    if str(given["instances"]) not in map(str, range(1, MAX_INSTANCES + 1)):
        raise wrong(f"must have 1 to {MAX_INSTANCES} instances")
    if given["guarantee"] not in get_args(Guarantee):
        raise wrong(f"must have one of these guarantees: {', '.join(get_args(Guarantee))}")
    return Stage(
        name=name,
        command=command or None,
        service=service or None,
        instances=int(given["instances"]),
        guarantee=given["guarantee"],
        inputs=_places(name, "input", given, others),
        outputs=_places(name, "output", given, others),
    )


def _places(
    name: str, key: str, given: Mapping[str, Any], others: Sequence[str]
) -> tuple[str, ...]:
    value, special = given.get(key) or "", [FEED] if key == "input" else [DUMP, ENDPOINT]
    parts = value if isinstance(value, list) else str(value).split(",")
    if not (words := dict.fromkeys(filter(None, (str(part).strip() for part in parts)))):
        raise UsageError(f"The stage {name} needs an {key}.")
    for word in (each for each in words if f"({each})" in set(special) - set(others)):
        raise UsageError(f"The stage {name} has the {key} {word}, so the run needs app-{word}.")
    return tuple(f"({word})" if f"({word})" in special else word for word in words)


def _check_places(stages: Sequence[Stage], others: Sequence[str]) -> None:
    for place in others:
        key, word = "input" if place == FEED else "output", place[1:-1]
        if sum(place in (*stage.inputs, *stage.outputs) for stage in stages) != 1:
            raise UsageError(f"With app-{word}, exactly one stage must have the {key} {word}.")
    services = [stage.service for stage in stages if stage.service]
    for service in (each for each in services if services.count(each) > 1):
        raise UsageError(f"The service {service} can be only one stage.")

"""Read settings that are named by their fields: the arguments of `run`, and those in run.json."""

from collections.abc import Mapping
from dataclasses import MISSING, fields, replace
from typing import Any

from harness.core.contract import Contract
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.schedule import Mix
from harness.core.settings.declaration import CALLS
from harness.core.settings.record import (
    SECTIONS,
    RunSettings,
    Section,
    section_of,
    settings,
    with_workload_fields,
)
from harness.core.workload import WORKLOADS
from kafka_chaos.configuration.client_settings import acks_name
from kafka_chaos.configuration.descriptions import parse_calls, parse_steps
from kafka_chaos.configuration.field_values import field_values
from kafka_chaos.configuration.setting_text import BY_FIELD, BY_NAME
from kafka_chaos.configuration.skip import skipped_names

_KAFKA_SETTINGS = ("producer_config", "consumer_config", "topic_config")
_Fields = Mapping[str, Any] | None


def read_fields(
    scenario: str | None = None,
    *,
    cluster: _Fields = None,
    contract: _Fields = None,
    workload: _Fields = None,
    **others: Any,  # noqa: ANN401 (each has the type of its field)
) -> RunSettings:
    """Return the record for the arguments of `kafka_chaos.run`. Raises UsageError.

    The workload's fields get their types in `configure`, which knows the workload's class.
    """
    contract, of_workload = dict(contract or {}), dict(workload or {})
    contract["acks"] = acks_name(contract.get("acks"))
    values: dict[str, Any] = {"steps": parse_steps(others.pop("steps", None))}
    for name, value in others.items():
        section = section_of(name) if name in (*BY_FIELD, "calm_share") else None
        if section == "program" or name in _KAFKA_SETTINGS:
            of_workload |= {} if value is None else {name: value}
        elif section in ("", "faults"):
            values[name] = None if value is None else _typed(name, value)
        else:
            hint = f" Did you mean {BY_NAME[name].field}?" if name in BY_NAME else ""
            hint = f" It belongs in {section}={{…}}." if section else hint
            raise UsageError(f"A run has no argument {name}.{hint}")
    for name in of_workload.keys() & _KAFKA_SETTINGS:
        of_workload[name] = _pairs(name, of_workload[name] or ())
    return replace(
        with_workload_fields(settings(scenario=scenario, **values), of_workload),
        cluster=Section(field_values(ClusterSpec, cluster or {}, owner="The cluster")),
        contract=Section(field_values(Contract, contract, owner="The contract")),
    )


def _typed(name: str, value: Any) -> Any:  # noqa: ANN401 (any field's value)
    setting = BY_FIELD.get(name)
    if setting and setting.syntax in CALLS:
        return parse_calls(setting, value)
    value = skipped_names(value) if name == "skip" else value
    return field_values(setting.owner if setting else Mix, {name: value}, owner="The run")[name]


def _pairs(name: str, given: Any) -> tuple[tuple[str, str], ...]:  # noqa: ANN401 (a caller's value)
    try:
        pairs = given.items() if isinstance(given, Mapping) else given
        return tuple((str(key), str(value)) for key, value in pairs)
    except (TypeError, ValueError):
        raise UsageError(f"{name} must map each key to a value.") from None


def read_document(document: Mapping[str, Any]) -> RunSettings:
    """Return the record whose `document` this is. Raises UsageError if it is damaged."""
    try:
        workload = {**document["workload"], **document["program"]}
        kind: Any = WORKLOADS[document["workload_name"]]
        # A field that is newer than the run has its default, whatever a scenario chooses today.
        defaults = {each.name: each.default for each in fields(kind) if each.default is not MISSING}
        others = {name: document[name] for name in document.keys() - {"format", *SECTIONS}}
        return read_fields(
            cluster=document["cluster"],
            contract=document["contract"],
            workload=defaults | workload,
            **document["faults"],
            **others,
        )
    except (AttributeError, KeyError, TypeError, ValueError) as error:
        raise UsageError(f"The stored settings of the run are damaged: {error!r}.") from error

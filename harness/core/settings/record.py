"""The record of a run's settings, which every source is read into and every campaign changes."""

import dataclasses
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import asdict, dataclass, field, fields
from functools import cache
from importlib import import_module
from typing import Any, Generic, TypeVar

from harness.core.app.model import APP_WORKLOAD
from harness.core.clients.library import INSTALLED
from harness.core.contract import Contract
from harness.core.deployment.spec import KUBERNETES_FIELDS, ClusterSpec
from harness.core.fault import describe
from harness.core.scenario import Scenario, Step, step_json
from harness.core.schedule import Mix, explicit_steps
from harness.core.settings.declaration import Setting, setting, settings_in
from harness.core.workload import WORKLOADS, Workload

FORMAT = 2
"""The format of stored settings, in run folders and campaigns.

Raise it whenever a stored setting is renamed or removed, or changes its type or meaning, and add
that step to `kafka_chaos.configuration.upgrade`. A setting that a document lacks has its default.
"""
RUN_TOPIC = ""
"""The topic of a target or event that means the run's topic, whatever its name."""
SECTIONS = ("cluster", "contract", "workload", "program", "faults")
SCHEDULE_FIELDS = tuple(settings_in(Mix))
"""The settings of a generated schedule. Explicit steps replace them."""
_OF_COMPOSE = ("compose", "compose_cluster", "compose_services", "compose_egress")

T = TypeVar("T")


class Section(Mapping[str, Any], Generic[T]):
    """The fields of a `T` that have been given a value. The others keep those of the scenario."""

    def __init__(self, values: Mapping[str, Any] | None = None) -> None:
        self._values = {name: value for name, value in (values or {}).items() if value is not None}

    def __getitem__(self, name: str) -> Any:  # noqa: ANN401 (any field's value)
        return self._values[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._values)

    def __len__(self) -> int:
        return len(self._values)

    def __repr__(self) -> str:
        return f"Section({self._values!r})"

    def __or__(self, changes: Mapping[str, Any]) -> "Section[T]":
        """Return the section with other values. None takes a value away."""
        return Section({**self._values, **changes})


@dataclass(frozen=True, slots=True, kw_only=True)
class RunSettings:
    """What a user or a campaign has chosen for a run. `configure` makes a `Scenario` of it.

    A setting is declared once, as a field of its section's class, and its value has that field's
    type. Here it is known by the field's name, such as `rate_per_s`. None means not chosen.

    Attributes:
        scenario: the registered scenario that has the values of all other settings.
        steps: explicit steps, which replace the scenario's schedule.
        workload_name: another workload. It keeps the scenario's topic and partitions.
        workload: a new `topic` also applies to targets, faults and `steps`.
        program: the fields that only the workload `app` has. They imply that workload.
        faults: an empty tuple of `faults` means a run without any.
    """

    scenario: str | None = None
    steps: tuple[Step, ...] | None = None
    workload_name: str | None = setting(
        None, "Workload to run; see `list workloads`.", name="workload"
    )
    client: str | None = setting(
        None,
        "Client library: librdkafka:2.13.0, java (the brokers' version), java:3.9.1, or "
        "kafka-python, aiokafka, sarama, franz-go or kafkajs with an optional :VERSION or :PATH. "
        "Default: the installed confluent-kafka.",
    )
    client_cmd: str | None = setting(
        None,
        "Command that starts a custom client to use as the client library; see "
        "docs/reference/workloads.md.",
    )
    cluster: Section[ClusterSpec] = field(default_factory=Section)
    contract: Section[Contract] = field(default_factory=Section)
    workload: Section[Workload] = field(default_factory=Section)
    program: Section[Workload] = field(default_factory=Section)
    faults: Section[Mix | Scenario] = field(default_factory=Section)

    def get(self, name: str) -> Any:  # noqa: ANN401 (any field's value)
        """Return a setting's value, or None. Raises KeyError if there is no such setting."""
        section = section_of(name)
        return getattr(self, section).get(name) if section else getattr(self, name)

    def has(self, *names: str) -> bool:
        """Return whether any of these settings has been chosen."""
        return any(self.get(name) is not None for name in names)

    def given(self) -> dict[str, Any]:
        """Return the values of all settings that have been chosen."""
        return {name: value for name in _sections() if (value := self.get(name)) is not None}

    def replace(self, **values: Any) -> "RunSettings":  # noqa: ANN401 (any field's value)
        """Return the record with other values, whatever their sections. None takes one away.

        Raises TypeError for a value of another type than its field's, such as a flag's text.
        """
        changes: dict[str, Any] = {}
        for name, value in values.items():
            if value is not None and name in by_field() and not by_field()[name].accepts(value):
                raise TypeError(f"The setting {name} cannot be {value!r}.")
            if section := section_of(name):
                changes[section] = changes.get(section, getattr(self, section)) | {name: value}
            else:
                changes[name] = value
        return dataclasses.replace(self, **changes)

    def only(self, *names: str) -> "RunSettings":
        return settings(**{name: self.get(name) for name in names})

    def without(self, *names: str) -> "RunSettings":
        return self.replace(**dict.fromkeys(names))

    def __or__(self, other: "RunSettings") -> "RunSettings":
        """Return the settings of both records. Those of `other` take precedence."""
        merged = {name: getattr(self, name) | getattr(other, name) for name in SECTIONS}
        chosen = {name: getattr(other, name) for name in _OWN_FIELDS if other.has(name)}
        return dataclasses.replace(self, **merged, **chosen)

    def document(self) -> dict[str, Any]:
        """Return the record as run.json stores it."""
        document = {name: getattr(self, name) for name in _OWN_FIELDS if self.has(name)}
        document |= {name: dict(getattr(self, name)) for name in SECTIONS}
        for name in {"faults", "dense_faults", "targets", "patterns"} & self.faults.keys():
            document["faults"][name] = list(map(describe, self.faults[name]))
        if self.steps is not None:
            document["steps"] = list(map(step_json, self.steps))
        return {"format": FORMAT, **document}


_OWN_FIELDS = [each.name for each in fields(RunSettings) if each.name not in SECTIONS]


def settings(**values: Any) -> RunSettings:  # noqa: ANN401 (any field's value)
    """Return a record with only these settings."""
    return RunSettings().replace(**values)


def settings_of(scenario: Scenario) -> RunSettings:
    """Return the settings from which `configure` makes the same scenario again."""
    schedule, cluster = scenario.schedule, asdict(scenario.cluster)
    if not scenario.cluster.is_ours:
        # Such a cluster determines its other settings itself.
        own = _OF_COMPOSE if cluster["compose"] else ("bootstrap", "kafka")
        names = (*(KUBERNETES_FIELDS if cluster["kubernetes"] else own), "client_config")
        cluster = {name: cluster[name] for name in names}
    of_mix = (*SCHEDULE_FIELDS, "calm_share") if isinstance(schedule, Mix) else ()
    own_client = INSTALLED if scenario.tests_own_client else None
    return with_workload_fields(
        RunSettings(
            scenario=scenario.name,
            steps=explicit_steps(schedule),
            workload_name=WORKLOADS.name_of(scenario.workload),
            client=own_client if scenario.client is None else str(scenario.client),
            cluster=Section(cluster),
            contract=Section(asdict(scenario.contract)),
            faults=Section(_values(schedule, of_mix) | _values(scenario, settings_in(Scenario))),
        ),
        asdict(scenario.workload),  # type: ignore[call-overload]  # a dataclass
    )


def _values(part: object, names: Iterable[str]) -> dict[str, Any]:
    return {name: getattr(part, name) for name in names}


def with_workload_fields(record: RunSettings, values: Mapping[str, Any]) -> RunSettings:
    """Add fields of a workload. A custom workload may have fields that are no settings."""
    of_program = {name: values[name] for name in values if _sections().get(name) == "program"}
    others = {name: values[name] for name in values if name not in of_program}
    return dataclasses.replace(
        record, workload=record.workload | others, program=record.program | of_program
    )


@cache
def workloads_by_setting() -> dict[Setting, list[str]]:
    """Return the settings of the built-in workloads, with the names of those that have each."""
    users: dict[Setting, list[str]] = {}
    # By name, as in the registries, because the workloads import the core.
    for name in import_module("workloads").WITH_FLAGS:
        for each in settings_in(WORKLOADS[name]).values():
            users.setdefault(each, []).append(name)
    return users


@cache
def all_settings() -> dict[Setting, str]:
    """Return every setting with its section, which is "" for a field of the record itself.

    Raises ValueError if two share a name or a field, which is a programming error.
    """
    owners = (
        (ClusterSpec, "cluster"),
        (Contract, "contract"),
        (Mix, "faults"),
        (Scenario, "faults"),
        (RunSettings, ""),
    )
    sections = {each: name for kind, name in owners for each in settings_in(kind).values()}
    for each, users in workloads_by_setting().items():
        for other in sections:
            if other.name == each.name or other.field == each.field:
                raise ValueError(f"{each.flag} of {users[0]} conflicts with {other.flag}.")
        sections[each] = "program" if users == [APP_WORKLOAD] else "workload"
    return sections


@cache
def by_field() -> dict[str, Setting]:
    return {each.field: each for each in all_settings()}


@cache
def _sections() -> dict[str, str]:
    without_flags = {"scenario": "", "steps": "", "topic": "workload", "calm_share": "faults"}
    return without_flags | {each.field: section for each, section in all_settings().items()}


def section_of(name: str) -> str:
    """Return the section of a setting's field. Raises KeyError if there is no such setting."""
    return _sections()[name]

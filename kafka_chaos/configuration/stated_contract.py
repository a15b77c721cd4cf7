"""Take replication, minimum ISR and unclean election from what the user's own settings state.

The run sets these on its topic, where they override the brokers' defaults. So without this, a run
would test other settings than the user has. By falling precedence, a value comes from the
contract's own setting, --topic-config, --broker-config or the Compose file, and the scenario.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from harness.cluster.docker.compose_files.read import ComposeFile
from harness.core.contract import Contract, ContractSource
from harness.core.errors import UsageError
from harness.core.scenario import Scenario
from harness.core.settings.record import RunSettings, Section
from harness.parsers.client_overrides import Pairs
from harness.parsers.spellings import parse_switch

_BROKER_KEYS = {
    "default.replication.factor": "replication_factor",
    "min.insync.replicas": "min_isr",
    "unclean.leader.election.enable": "unclean_election",
}
_TOPIC_KEYS = {
    "replication.factor": "replication_factor",
    "min.insync.replicas": "min_isr",
    "unclean.leader.election.enable": "unclean_election",
}
_LABELS = {
    "replication_factor": "replication",
    "min_isr": "min.insync.replicas",
    "unclean_election": "unclean election",
}


@dataclass(frozen=True, slots=True)
class Statement:
    """A Kafka property that gives a field of the contract a value. `where` follows "in"."""

    field: str
    key: str
    text: str
    where: str

    def __str__(self) -> str:
        return f"{self.key}={self.text} in {self.where}"

    @property
    def value(self) -> int:
        """The number, or the boolean for unclean election. Raises UsageError."""
        is_switch = self.field == "unclean_election"
        if is_switch and (is_on := parse_switch(self.text)) is not None:
            return is_on
        if not is_switch and self.text.isdecimal() and len(self.text) < 10 and int(self.text) > 0:
            return int(self.text)
        expected = "true or false" if is_switch else "a positive number"
        raise UsageError(f"{self} is not {expected}: correct it, or pass {_flag(self.field)}.")


def split_topic_config(pairs: Pairs) -> tuple[list[Statement], Pairs]:
    """Return what --topic-config states about the contract, and its other settings."""
    stated = _statements(pairs, _TOPIC_KEYS, "--topic-config")
    first: dict[str, Statement] = {}
    for each in stated:
        if each.value != first.setdefault(each.field, each).value:
            raise UsageError(
                f"--topic-config sets {each.key} to both {first[each.field].text} and {each.text}."
            )
    return list(first.values()), tuple(pair for pair in pairs if pair[0] not in _TOPIC_KEYS)


def broker_statements(config: Pairs, file: ComposeFile | None) -> list[Statement]:
    """Return what --broker-config and the nodes of a Compose file state."""
    statements = _statements(dict(config).items(), _BROKER_KEYS, "--broker-config")
    if file is None:
        return statements
    properties = {node.service: node.properties for node in file.nodes}
    return statements + node_statements(properties, " + ".join(path.name for path in file.paths))


def node_statements(properties: Mapping[str, Mapping[str, str]], source: str) -> list[Statement]:
    """Return what some nodes state, given their properties by name."""
    nodes: dict[tuple[str, str], list[str]] = {}
    for name, own in properties.items():
        for key in _BROKER_KEYS:
            if text := own.get(key, "").strip():
                nodes.setdefault((key, text), []).append(name)
    return [
        Statement(_BROKER_KEYS[key], key, text, f"{source} ({', '.join(names)})")
        for (key, text), names in nodes.items()
    ]


def _statements(
    pairs: Iterable[tuple[str, str]], keys: Mapping[str, str], where: str
) -> list[Statement]:
    return [Statement(keys[key], key, text.strip(), where) for key, text in pairs if key in keys]


def resolve_contract(
    scenario: Scenario,
    requested: Section[Contract],
    *,
    of_topic: Sequence[Statement],
    of_brokers: Sequence[Statement],
    brokers: int,
    is_compose: bool,
) -> tuple[Contract, tuple[ContractSource, ...]]:
    """Return the scenario's contract with the user's settings, and where three values came from.

    A value that was requested for the contract or the topic is never changed. The others are
    fitted to it and to the number of brokers. Raises UsageError if that is impossible.
    """
    fixed = {*requested, *(each.field for each in of_topic)}
    sources = {
        field: _source(scenario, field, requested.get(field), of_topic, of_brokers)
        for field in _LABELS
    }
    replication, min_isr = sources["replication_factor"], sources["min_isr"]
    is_stated = any(each.kind == "stated" for each in (replication, min_isr))
    if "replication_factor" not in fixed and (is_compose or is_stated):
        yields = replication.kind == "scenario" or "min_isr" in fixed
        if is_stated and yields and replication.value < min(min_isr.value, brokers):
            raised = min(max(min_isr.value, scenario.contract.replication_factor), brokers)
            replication = _fitted(replication, raised, "to allow the minimum ISR")
        elif replication.value > brokers:
            replication = _fitted(replication, brokers, "to the number of brokers")
    may_lower = is_stated or replication.kind == "fitted"
    if "min_isr" not in fixed and may_lower and min_isr.value > replication.value > 0:
        min_isr = _fitted(min_isr, replication.value, "to the replication factor")
    sources |= {"replication_factor": replication, "min_isr": min_isr}
    values = requested | {field: source.value for field, source in sources.items()}
    return replace(scenario.contract, **values), tuple(sources.values())


def _source(
    scenario: Scenario,
    field: str,
    requested: int | None,
    of_topic: Sequence[Statement],
    of_brokers: Sequence[Statement],
) -> ContractSource:
    topic, brokers = ([s for s in each if s.field == field] for each in (of_topic, of_brokers))
    if requested is not None:
        origin = f"the setting {_flag(field)}{_overridden(requested, [*topic, *brokers])}"
        return ContractSource(
            field=field,
            value=requested,
            kind="setting",
            origin=origin,
            is_stated=bool(topic or brokers),
        )
    if not topic and not brokers:
        default, origin = getattr(scenario.contract, field), f"the scenario {scenario.name}"
        return ContractSource(field=field, value=default, kind="scenario", origin=origin)
    # Any node may become the leader or the controller, so only the weakest setting is guaranteed.
    weakest = max if field == "unclean_election" else min
    chosen = weakest(topic or brokers, key=lambda each: each.value)
    origin = f"{chosen}{_overridden(chosen.value, brokers, is_weaker=not topic)}"
    return ContractSource(
        field=field, value=chosen.value, kind="stated", origin=origin, is_stated=True
    )


def _overridden(value: int, statements: Sequence[Statement], *, is_weaker: bool = False) -> str:
    others = [str(each) for each in statements if each.text.lower() != str(value).lower()]
    verb = "is weaker than" if is_weaker else "overrides"
    return f", which {verb} {' and '.join(others)}" if others else ""


def _fitted(source: ContractSource, value: int, purpose: str) -> ContractSource:
    change = "raised" if value > source.value else "lowered"
    origin = f"{source.origin}; {change} from {source.value} {purpose}"
    return replace(source, value=value, kind="fitted", origin=origin)


def _flag(field: str) -> str:
    return f"--{field.replace('_', '-')}"


def _text(value: int) -> str:
    return ("on" if value else "off") if isinstance(value, bool) else str(value)


def source_lines(scenario: Scenario, *, sampled: bool = False) -> list[str]:
    """Return where each value came from; nothing if the user's cluster settings play no part.

    `sampled` means that a search replaces the scenario's own values.
    """
    sources = scenario.contract_sources
    if not (scenario.cluster.has_compose_brokers or any(each.is_stated for each in sources)):
        return []
    kept = stated_settings(scenario).contract
    return [
        f"{_LABELS[each.field]}: sampled for each run"
        if sampled and each.kind != "setting" and each.field not in kept
        else f"{_LABELS[each.field]} {_text(each.value)}: from {each.origin}"
        for each in sources
    ]


def stated_settings(scenario: Scenario) -> RunSettings:
    """Return the values that the user's cluster decides, and that a campaign must not vary."""
    values = {
        each.field: each.value
        for each in scenario.contract_sources
        if each.kind == "stated"
        or (each.kind == "fitted" and (each.is_stated or each.field == "replication_factor"))
    }
    return RunSettings(contract=Section(values))

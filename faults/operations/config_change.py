"""Change a topic's or a broker's configuration while it is in use."""

from contextlib import nullcontext
from dataclasses import dataclass, replace
from random import Random
from typing import ClassVar

from faults.operations.assignments import METADATA_S, needs_version, subject_broker
from harness.core.changes import Change
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import FaultTraits, fault
from harness.core.scenario import Scenario
from harness.core.version import FIRST_INCREMENTAL_CONFIGS
from harness.operations.operation import Operation, OperationRun

_MIN_ISR = "min.insync.replicas"
_TOPIC_SETTINGS = {
    _MIN_ISR: "",
    "segment.bytes": "1048576",
    "segment.ms": "2000",
    "index.interval.bytes": "128",
    "compression.type": "gzip",
    "message.timestamp.type": "LogAppendTime",
    "preallocate": "true",
}
_BROKER_SETTINGS = {
    "num.replica.fetchers": "2",
    "num.io.threads": "6",
    "num.network.threads": "3",
}
_SETTINGS = _TOPIC_SETTINGS | _BROKER_SETTINGS
"""The settings that leave Kafka's guarantees unchanged, and the value to try by default.

A higher minimum ISR keeps those of the lower one. Its default depends on the contract.
"""
_SAMPLED = (
    "segment.ms",
    "index.interval.bytes",
    "compression.type",
    "message.timestamp.type",
    "num.replica.fetchers",
)
"""Those that take effect within a hold, and whose default value suits any cluster."""


@fault("config_change")
@dataclass(frozen=True, slots=True)
class ConfigChange(Operation):
    """Change a setting of the run's topic or of the target broker for the hold (an operation).

    Topic settings: `segment.bytes`, `segment.ms`, `index.interval.bytes`, `compression.type`,
    `message.timestamp.type`, `preallocate` and `min.insync.replicas`. Broker settings:
    `num.replica.fetchers`, `num.io.threads` and `num.network.threads`. The previous value is
    restored after the hold.

    Evidence: Kafka acknowledges each change and describes the new value. The value is read again at
    the end of the hold.

    Limits: Kafka 2.3 or later. Settings that weaken what Kafka guarantees, such as retention, are
    rejected, because a run has one contract. So `min.insync.replicas` can only be raised, by
    default by one, and not with `--available-within`. `--bootstrap` allows only topic settings.
    Kafka at most doubles or halves a thread pool in one change.

    Attributes:
        name: the setting. By default the seed chooses one for each step.
        value: its new value; by default one that differs from Kafka's default.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        is_operation=True,
        needs_container=False,
        proof="Kafka must acknowledge the setting and describe it, and then the previous one",
    )
    evidence_labels: ClassVar[EvidenceLabels] = {
        "setting": EvidenceLabel("", "{}"),
        "value": EvidenceLabel("described configuration", "described as {}"),
    }

    name: str | None = None
    value: str | None = None

    def __post_init__(self) -> None:
        if self.name is None and self.value is not None:
            raise UsageError("A value needs a setting: write config_change(name=…, value=…).")
        if self.name is not None and self.name not in _SETTINGS:
            raise UsageError(
                f"config_change cannot change {self.name}: choose one of {', '.join(_SETTINGS)}."
            )

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        if self.name in _BROKER_SETTINGS and not cluster.backend.owns_cluster:
            return (
                f"{self.name} is a setting of brokers that the run did not create: with "
                "--bootstrap, choose a topic setting for config_change."
            )
        return needs_version("config_change", cluster, FIRST_INCREMENTAL_CONFIGS)

    def resolve(self, random: Random, scenario: Scenario) -> "ConfigChange":
        name, value = self._setting(random, scenario.cluster)
        if name == _MIN_ISR:
            value = _higher_min_isr(value, scenario)
        return replace(self, name=name, value=value)

    def _setting(self, random: Random, cluster: ClusterSpec) -> tuple[str, str]:
        # The thread pools of a custom cluster may be too large for the default value.
        names = [name for name in _SAMPLED if cluster.is_ours or name in _TOPIC_SETTINGS]
        name = self.name or random.choice(names)
        return name, self.value or _SETTINGS[name]

    def perform(self, run: OperationRun) -> None:
        name, value = self._setting(run.random, run.cluster.spec)
        if not value:
            raise UsageError(f"Outside a scenario, config_change needs a value for {name}.")
        # `broker_replace` must not remove the broker meanwhile.
        with run.owning_assignments() if name in _BROKER_SETTINGS else nullcontext():
            self._change(run, name, value)

    def _change(self, run: OperationRun, name: str, value: str) -> None:
        client = run.cluster.operations
        if name in _TOPIC_SETTINGS:
            topics = run.wait_until(client.topics, timeout_s=METADATA_S, what="the run's topics")
            change = Change(
                kind="topic_config", topic=run.random.choice(topics), name=name, value=value
            )
        else:
            node = subject_broker(run, [broker.node_id for broker in run.cluster.brokers])
            change = Change(kind="broker_config", broker=node, name=name, value=value)
        previous = run.wait_until(
            lambda: client.read([change])[0], timeout_s=METADATA_S, what=f"the {change.what}"
        )
        restored = replace(change, value=previous.value)
        run.undo_with([restored])
        run.require([change])
        run.begun(setting=change.what, value=value)
        run.hold()
        run.require([restored])
        run.finished(setting=change.what, value=previous.value or "not set")


def _higher_min_isr(value: str, scenario: Scenario) -> str:
    contract = scenario.contract
    higher = [str(each) for each in range(contract.min_isr + 1, contract.replication_factor + 1)]
    if scenario.available_within_s is not None:
        raise UsageError(f"A higher {_MIN_ISR} may stop writes: leave out --available-within.")
    if not higher or value not in ("", *higher):
        raise UsageError(
            f"config_change can only raise {_MIN_ISR}: choose a value above --min-isr "
            f"({contract.min_isr}), up to the replication factor ({contract.replication_factor})."
        )
    return value or higher[0]

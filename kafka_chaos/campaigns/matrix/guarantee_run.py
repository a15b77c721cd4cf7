"""The result of one run of the client table."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass
from functools import partial
from typing import Any, Literal

import pyarrow.compute as pc
import pyarrow.dataset as ds

from harness.journals.machine import MachineEvent
from harness.journals.run_info import read_info
from kafka_chaos.campaigns.matrix.guarantees import GUARANTEES, OUTAGE_S, Guarantee
from kafka_chaos.campaigns.shared.campaign import Cell
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult
from kafka_chaos.campaigns.shared.single_run import RunResult
from kafka_chaos.configuration.field_values import read_dataclass
from verifiers.facts.causes.machine import lost_ns
from verifiers.facts.timeline.machine import machine_events

Outcome = Literal["held", "violated", "unknown"]

OLD_PROTOCOL = "Kafka's old protocol"
_PROTOCOL_DEFECTS = frozenset({"KAFKA-17754", "KAFKA-12671"})
"""The defects of the transaction protocol before KIP-890, which every library that uses it has."""
_STALL_S = 30.0
"""A client has stalled if it achieves nothing although records are acknowledged for this long."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Recovery:
    """The seconds from the start of the brokers' restart until the slowest client worked again.

    A time is None if some client never did.
    """

    first_ack_s: float | None
    first_read_s: float | None
    has_stalled_consumer: bool = False
    has_stalled_producer: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class GuaranteeRun:
    """A run of one library against one guarantee. `version` is what the clients have loaded."""

    result: ScenarioResult
    version: str = ""
    recovery: Recovery | None = None

    @property
    def settings(self) -> Mapping[str, Any]:
        return self.result.settings

    @property
    def run(self) -> str:
        return self.result.run

    @property
    def seconds(self) -> float:
        return self.result.seconds

    @property
    def stopped(self) -> bool:
        return self.result.stopped

    @property
    def guarantee(self) -> Guarantee:
        return GUARANTEES[self.settings["guarantee"]]

    @property
    def violations(self) -> list[str]:
        """The forbidden anomalies that violate the guarantee."""
        names = [name for name in self.result.forbidden_counts if name in self.guarantee.anomalies]
        if self.recovery is not None:
            names += ["a consumer never read again"] * self.recovery.has_stalled_consumer
            names += ["a producer never wrote again"] * self.recovery.has_stalled_producer
        return names

    @property
    def is_due_to_old_protocol(self) -> bool:
        """Whether defects of Kafka's transaction protocol explain every one of its violations."""
        found = [each for each in self.result.fingerprints if each.anomaly in self.violations]
        return (
            bool(found)
            and {each.anomaly for each in found} == set(self.violations)
            and all(each.defects and _PROTOCOL_DEFECTS.issuperset(each.defects) for each in found)
        )

    @property
    def other_violations(self) -> list[str]:
        return [name for name in self.result.forbidden_counts if name not in self.violations]

    @property
    def doubts(self) -> tuple[str, ...]:
        """Why the run cannot show that the guarantee held."""
        times = self.recovery and (self.recovery.first_ack_s, self.recovery.first_read_s)
        if self.guarantee.name == "recovery" and (not times or None in times):
            return (*self.result.doubts, "Not every client was seen to work after the outage.")
        return self.result.doubts

    @property
    def outcome(self) -> Outcome:
        if self.violations:
            return "violated"
        return "unknown" if self.doubts or self.stopped or not self.run else "held"

    def __str__(self) -> str:
        return f"{OLD_PROTOCOL if self.is_due_to_old_protocol else self.outcome} · {self.result}"

    def document(self) -> dict[str, Any]:
        return {
            **self.result.document(),
            "outcome": self.outcome,
            "client_version": self.version,
            "recovery": self.recovery and asdict(self.recovery),
        }

    @classmethod
    def read(cls, document: Mapping[str, Any]) -> "GuaranteeRun":
        """Parse a line of runs.jsonl, or raise `HistoryUnreadable`."""
        recovery = document.get("recovery")
        return cls(
            result=ScenarioResult.read(document),
            version=str(document.get("client_version", "")),
            recovery=read_dataclass(Recovery, recovery) if recovery else None,
        )


def guarantee_cell(cell: Cell[ScenarioResult]) -> Cell[GuaranteeRun]:
    """Return a scenario's cell with the table's measurements added to its result."""
    return Cell(
        settings=cell.settings,
        title=cell.title,
        run=cell.run,
        seed=cell.seed,
        shares_cluster=cell.shares_cluster,
        interpret=partial(_interpret, cell.interpret),
        without_run=lambda failure: GuaranteeRun(result=cell.without_run(failure)),
    )


def _interpret(
    interpret: Callable[[RunResult, float], ScenarioResult], verified: RunResult, seconds: float
) -> GuaranteeRun:
    result = interpret(verified, seconds)
    loaded = read_info(verified.run_dir).client_versions
    version = loaded.get("librdkafka") or next(iter(loaded.values()), None) or ""
    if checkout := loaded.get("checkout"):
        version = f"checkout {checkout}"
    is_recovery = result.settings["guarantee"] == "recovery"
    return GuaranteeRun(
        result=result, version=version, recovery=_recovery(verified) if is_recovery else None
    )


def _recovery(verified: RunResult) -> Recovery | None:
    info, faults = read_info(verified.run_dir), verified.report.faults
    if not faults or not faults[0].proven or faults[0].injected_at_s is None or not info.origin_ns:
        return None
    restart_ns = info.origin_ns + int((faults[0].injected_at_s + OUTAGE_S) * 1e9)
    history = verified.run_dir.path / "history"
    acks = ds.dataset(history / "send").to_table(
        {"process": pc.field("process"), "time_ns": pc.field("complete_ns")},
        filter=(pc.field("type") == "ok") & (pc.field("complete_ns") > restart_ns),
    )
    reads = ds.dataset(history / "poll").to_table(
        ["process", "time_ns"], filter=pc.field("time_ns") > restart_ns
    )
    return recovery_of(
        zip(*acks.to_pydict().values(), strict=True),
        zip(*reads.to_pydict().values(), strict=True),
        roles={client.process: client.role for client in info.clients},
        restart_ns=restart_ns,
        machine=machine_events(verified.run_dir.path),
    )


def recovery_of(
    acks: Iterable[tuple[int, int]],
    reads: Iterable[tuple[int, int]],
    *,
    roles: Mapping[int, str | None],
    restart_ns: int,
    machine: Sequence[MachineEvent] = (),
) -> Recovery:
    """Measure a recovery from the process and time of each acknowledgement and read after it."""
    acks = list(acks)

    def slowest_s(times: Iterable[tuple[int, int]], role: str) -> float | None:
        first_ns = dict(sorted(times, reverse=True))
        processes = [process for process, each in roles.items() if each == role]
        if not processes or any(process not in first_ns for process in processes):
            return None
        return round((max(first_ns[process] for process in processes) - restart_ns) / 1e9, 1)

    first_ack_s, first_read_s = slowest_s(acks, "producer"), slowest_s(reads, "consumer")
    acked_ns = [time_ns for _, time_ns in acks] or [restart_ns]

    def had_time_since(from_ns: int) -> bool:
        to_ns = max(acked_ns)
        return to_ns - from_ns - lost_ns(machine, from_ns, to_ns) >= _STALL_S * 1e9

    had_time = first_ack_s is not None and had_time_since(restart_ns + round(first_ack_s * 1e9))
    return Recovery(
        has_stalled_producer=first_ack_s is None and had_time_since(min(acked_ns)),
        first_ack_s=first_ack_s,
        first_read_s=first_read_s,
        has_stalled_consumer=had_time and first_read_s is None and "consumer" in roles.values(),
    )

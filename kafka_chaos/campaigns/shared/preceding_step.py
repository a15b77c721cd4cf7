"""Find the planned step that preceded each unexpected exception of a run."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from harness.core.errors import HistoryUnreadable
from harness.core.hit import has_missed
from harness.journals.faults import by_decision, read_faults
from harness.journals.plan import steps_by_fault
from harness.journals.verdict import BrokerException
from kafka_chaos.configuration.descriptions import call

_AFTERMATH_NS = 15_000_000_000
"""For this long after a heal, a node is still restarting, truncating or loading its state."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PrecedingStep:
    """`fault` is written as in `--faults`, and `target` is a registered name."""

    fault: str
    target: str
    hold_s: float


def preceding_steps(
    run_dir: Path, exceptions: Sequence[BrokerException], origin_ns: int
) -> dict[str, PrecedingStep]:
    """Return, by exception id, the latest fault before its first occurrence.

    A recent fault on a node that logged it takes precedence. Dense faults and thread delays do not
    count, because they are always active. The report flags an unreadable plan or journal.
    """
    try:
        steps, faults = steps_by_fault(run_dir), by_decision(read_faults(run_dir))
    except HistoryUnreadable:
        return {}
    planned = [
        (fault, step)
        for fault in faults
        if (step := steps.get(fault.attempt_of or fault.id))
        and fault.injected_ns is not None
        and not has_missed(fault.details("heal"))
        and not (step.dense or fault.traits.delays_threads)
    ]
    preceding = {}
    for logged in exceptions:
        at_ns = origin_ns + int(logged.first_s * 1e9)
        earlier = [(fault, step) for fault, step in planned if fault.decided_ns <= at_ns]
        on_node = [
            (fault, step)
            for fault, step in earlier
            if fault.victims.intersection(logged.nodes) and at_ns - _AFTERMATH_NS <= fault.end_ns
        ]
        for _, step in (on_node or earlier)[-1:]:
            preceding[logged.id] = PrecedingStep(
                fault=call(step.fault), target=step.target["name"], hold_s=step.hold_s
            )
    return preceding

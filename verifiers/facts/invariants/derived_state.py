"""The invariant that replicas derive the same state from the same log."""

from collections.abc import Collection, Sequence

from harness.core.support.grouping import by_key
from harness.journals.replica_states import DERIVED_PARTS, DerivedState
from verifiers.facts.invariants.findings import Findings, Invariant, Violation
from verifiers.facts.invariants.partition import PartitionHistory

_LEGENDS = (
    "producers (id:epoch:last sequence:open transaction)",
    "aborted transactions (producer:first offset:last offset)",
    "leader epochs (epoch:first offset)",
    "last stable offset",
)


def check_derived(
    history: PartitionHistory,
    states: Sequence[DerivedState],
    ignored: Collection[str],
    findings: Findings,
) -> None:
    """Logs that end at the same offset in the same leader epoch are the same (KIP-101)."""
    known = (
        each
        for each in states
        if each.epoch >= 0
        and not history.is_damaged(each.broker, each.time_ns)
        and not history.is_damaged(each.broker, each.time_ns + each.error_ns)
    )
    for first, *others in by_key(known, lambda each: (each.end, each.epoch)).values():
        for other in others:
            findings.checked[Invariant.DERIVED_STATE] += 1
            read_ns = max(each.time_ns + each.error_ns for each in (first, other))
            may_expire = read_ns >= min(first.expiry_ns, other.expiry_ns)
            skipped = (*ignored, "producers") if may_expire else ignored
            for number, kind in enumerate(DERIVED_PARTS):
                if kind not in skipped and first.parts[number] != other.parts[number]:
                    what = f"LEO and high watermark {first.end:,}, epoch {first.epoch}; "
                    what += _LEGENDS[number]
                    steps = [
                        (each.time_ns, f"node {each.broker}", f"{what}: {each.parts[number]}")
                        for each in (first, other)
                    ]
                    findings.add(
                        Violation(
                            invariant=Invariant.DERIVED_STATE,
                            kind=kind,
                            tp=history.tp,
                            broker=other.broker,
                            epoch=other.epoch,
                            time_ns=other.time_ns,
                            offset=other.end,
                            steps=steps,
                        )
                    )

"""The frame `invariant_violations`. Its figures count the checks of each invariant."""

import json

from harness.journals.replica_states import REPLICA_STATES
from verifiers.facts.features.feature import FeatureFrames, FeatureInputs, feature
from verifiers.facts.invariants.check import check_invariants
from verifiers.facts.invariants.findings import Invariant
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import INT, LONG, TEXT, struct

INVARIANTS = "invariants"
NOT_CHECKED = "not_checked"
"""The figure that has the reason for each invariant with a count of 0."""
NOT_RECORDED = "the run did not record the states of its replicas"

VIOLATIONS_SCHEMA = struct(
    topic=TEXT,
    partition=INT,
    anomaly=TEXT,
    kind=TEXT,
    broker=INT,
    epoch=INT,
    offset=LONG,
    time_ns=LONG,
    steps=TEXT,
)


@feature(
    INVARIANTS,
    applies=lambda run: any(run.path.glob(f"cluster/*/{REPLICA_STATES}")),
    absent=NOT_RECORDED,
)
def invariants(inputs: FeatureInputs) -> FeatureFrames:
    """The violations of the replication protocol's invariants."""
    rows, figures = list[tuple[object, ...]](), dict[int, dict[str, object]]()
    for member in inputs.members:
        findings = check_invariants(inputs.events[member.number])
        figures[member.number] = {str(each): findings.checked[each] for each in Invariant}
        figures[member.number][NOT_CHECKED] = findings.why_not_checked()
        rows += [
            (
                member.named(each.tp[0]),
                each.tp[1],
                str(each.invariant),
                each.kind,
                each.broker,
                each.epoch,
                each.offset,
                each.time_ns,
                json.dumps(sorted(set(each.steps))),
            )
            for each in findings.violations.values()
        ]
    frame = frame_of(inputs.spark, rows, VIOLATIONS_SCHEMA) if rows else None
    return FeatureFrames(by_name={"invariant_violations": frame}, figures=figures)

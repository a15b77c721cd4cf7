"""The rule `timeline-witnessed`."""

from collections.abc import Iterator, Sequence

from harness.journals.samples import WatermarkSample, samples_of
from verifiers.facts.timeline.partition_states import CommittedState
from verifiers.run_folder.folder import TopicPartition, partition_name
from verifiers.verdict.adequacy.evidence import RunEvidence
from verifiers.verdict.adequacy.rule import RuleResult, named, not_applicable, rule, rule_result


@rule("timeline-witnessed")
def timeline_witnessed(evidence: RunEvidence) -> RuleResult:
    """Leaders, ISRs and high watermarks of every partition are known from first to last fault.

    Committed states come from the KRaft metadata log or ZooKeeper. Polled leaders and ISRs are in
    timeline.jsonl, and high watermarks in samples.jsonl.
    """
    timeline, faults = evidence.timeline.timeline, evidence.events.faults
    if not faults:
        return not_applicable("No fault was injected.")
    if not evidence.run.info.cluster.is_judged:
        return not_applicable("The cluster is not judged.")
    begin_ns = min(fault.decided_ns for fault in faults)
    end_ns = max(fault.end_ns for fault in faults)
    planned = sorted(evidence.planned_partitions)
    watched = {line.topic_partition for line in timeline.lines}
    sampled = {each.topic_partition for each in samples_of(WatermarkSample, timeline.samples)}
    reasons = [
        *_lacking("No leader was recorded for", "timeline.jsonl", planned, watched),
        *_lacking("No high watermark was sampled for", "samples.jsonl", planned, sampled),
    ]
    cluster = evidence.run.info.cluster
    # A user's Compose file may store the metadata where the harness cannot find it.
    if timeline.source == "polled" and not cluster.has_compose_brokers:
        reasons.append(
            "The committed leaders and ISRs are not known: the metadata log was not copied, or its "
            "times could not be mapped to the run's clock. See cluster/*/metadata."
        )
    elif timeline.states:
        unknown = [
            partition_name(tp)
            for tp in planned
            if not _covers(timeline.states.get(tp, ()), begin_ns, end_ns)
        ]
        if unknown:
            reasons.append(
                f"The committed leader and ISR of {named(unknown)} are not known from the first "
                "fault to the last: the metadata log is incomplete."
            )
    sampled_ns = [sample.asked_ns for sample in timeline.samples]
    if sampled_ns and not (min(sampled_ns) <= begin_ns and end_ns <= max(sampled_ns)):
        reasons.append(
            "Samples were not taken from the first fault to the last: samples.jsonl is incomplete."
        )
    return rule_result(
        reasons,
        source=timeline.source,
        states=sum(len(states) for tp, states in timeline.states.items() if tp in set(planned)),
        samples=len(timeline.samples),
    )


def _lacking(
    what: str, file: str, planned: list[TopicPartition], known: set[TopicPartition]
) -> Iterator[str]:
    lacking = [partition_name(tp) for tp in planned if tp not in known]
    if lacking:
        yield f"{what} {named(lacking)}: {file} is incomplete."


def _covers(states: Sequence[CommittedState], begin_ns: int, end_ns: int) -> bool:
    return bool(states) and states[0].from_ns <= begin_ns and end_ns <= states[-1].to_ns

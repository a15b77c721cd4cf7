"""Find the rule for a group of violations, using the Kafka versions at the time of its cause."""

from collections.abc import Mapping
from dataclasses import replace

from harness.core.app.model import AppSpec
from harness.core.app.stages import Guarantee
from harness.core.coordinators import OFFSETS_TOPIC, SHARE_TOPIC, TRANSACTIONS_TOPIC
from verifiers.checks.execution import CheckResults, Group
from verifiers.facts.timeline.late_requests import delivered_late
from verifiers.oracle.causes import Cause
from verifiers.oracle.circumstances import Circumstances, InternalTopic
from verifiers.oracle.rules import ContractRule, RuleSet, undecided
from verifiers.run_folder.folder import RunInput
from verifiers.run_folder.versions import version_history


def circumstances_of(
    run: RunInput,
    *,
    copies_destroyed: bool = False,
    internal_topics: Mapping[str, InternalTopic] | None = None,
) -> Circumstances:
    """Return a run's circumstances. A topic missing from `internal_topics` may lose nothing."""
    internal = internal_topics or {}
    return Circumstances(
        contract=run.contract,
        kafka=run.kafka,
        destroyed=any(f.destroys_data for f in run.faults if f.injected_at_s is not None),
        copies_destroyed=copies_destroyed,
        clients_renew_epochs=run.clients_renew_epochs,
        clients_obey_retries=run.clients_obey_retries,
        clients_log_disconnects=run.clients_log_disconnects,
        clients_check_leader_epochs=run.client.checks_leader_epochs if run.client else True,
        late_requests=any(map(delivered_late, run.decided_faults)),
        resets_to_latest=run.info.group is not None and run.info.group.reset == "latest",
        offsets_topic=internal.get(OFFSETS_TOPIC, InternalTopic()),
        transactions_topic=internal.get(TRANSACTIONS_TOPIC, InternalTopic()),
        share_topic=internal.get(SHARE_TOPIC, InternalTopic()),
        guarantee=_guarantee(run.app.spec) if run.app else None,
    )


def _guarantee(spec: AppSpec) -> Guarantee:
    """What the guarantees of a pipeline permit has a kind of its own, so no other kind is."""
    return "exactly-once" if spec.stages and not spec.queries else spec.guarantee


def rule_at_the_time(
    rules: RuleSet, group: Group, at: Circumstances, run: RunInput, found: CheckResults
) -> ContractRule:
    """Return the rule for the violations of one group; `at` has the version from the start.

    During an upgrade the oldest broker's version counts, since every replica has each record.
    """
    kind, cause_code = group
    at = replace(at, causes=frozenset(cause for cause in Cause if cause == cause_code))
    versions = version_history(run)
    if not versions.restarts:
        return rules.rule(kind, replace(at, protocol=versions.old_protocol))

    def rule(kafka: str, time_ns: int | None) -> ContractRule:
        return rules.rule(kind, replace(at, kafka=kafka, protocol=versions.protocol(time_ns)))

    own = found.groups_of(rules.anomaly)[group]
    causes_ns = [own.first_ns, own.last_ns]
    if cause_code == Cause.BELOW_MIN_ISR:
        # The effects of destroyed data may be seen much later.
        causes_ns = [
            fault.decided_ns
            for fault in run.decided_faults
            if fault.traits.destroys_data
            and fault.injected_ns is not None
            and (own.last_ns is None or fault.decided_ns <= own.last_ns)
        ] or causes_ns
    candidates = [rule(versions.oldest(time_ns), time_ns) for time_ns in causes_ns]
    if len({candidate.ruling for candidate in candidates}) == 1:
        return candidates[0]
    return undecided(
        f"Kafka {versions.old} permits this and Kafka {versions.new} does not, and it may have "
        "begun before or after the upgrade: repeat the run on each version.",
        source=candidates[0].why.source,
    )

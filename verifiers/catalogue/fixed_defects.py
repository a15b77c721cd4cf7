"""The defects of old versions in docs/findings.md that the evidence of a run can identify."""

from harness.core.version import Versions
from verifiers.catalogue.defect import JIRA, KIPS, TRACES_OF_LOSS, Defect
from verifiers.catalogue.evidence import RunEvidence
from verifiers.run_folder.causes import LossCode
from verifiers.run_folder.result import ViolationExample


def _follower_truncated(evidence: RunEvidence, example: ViolationExample) -> bool:
    """A broker truncated the partition by itself, which before 0.11 is to its high watermark."""
    return bool(evidence.logged_about("Truncating log", example))


def _lost_by_truncation(evidence: RunEvidence, example: ViolationExample) -> bool:
    return bool(evidence.losses_in(example)) and _follower_truncated(evidence, example)


def _only_replica_was_destroyed(evidence: RunEvidence, example: ViolationExample) -> bool:
    destructive = {fault.id for fault in evidence.report.faults if fault.destroys_data}
    return evidence.reached("last-isr-member-lost") and any(
        cause.fault_id in destructive and cause.code is not LossCode.LAST_KNOWN_LEADER
        for cause in evidence.losses_in(example)
    )


def _epochs_were_skipped(evidence: RunEvidence, _: ViolationExample) -> bool:
    """A follower missed a whole leader epoch, which the leader then could not answer for."""
    situations = ("two-leader-changes-before-catch-up", "unclean-election")
    return any(map(evidence.reached, situations)) and not evidence.destroyed_data


def _offsets_were_reloaded(evidence: RunEvidence, _: ViolationExample) -> bool:
    return evidence.reached("group-coordinator-lost") and not evidence.destroyed_data


def _has_stale_znode_version(evidence: RunEvidence, _: ViolationExample) -> bool:
    return bool(evidence.logged("Cached zkVersion"))


def _has_unknown_epoch(evidence: RunEvidence, _: ViolationExample) -> bool:
    return bool(evidence.logged("unknown to the replica"))


def _isr_update_never_completed(evidence: RunEvidence, example: ViolationExample) -> bool:
    """The leader's last log line about the partition's ISR proposes a shrink."""
    lines = evidence.logged_about(f"broker={example.detail.get('leader')}] ", example)
    changes = [line for line in lines if "Shrinking ISR" in line or "ISR updated" in line]
    return bool(changes) and "Shrinking ISR" in changes[-1]


def _had_several_in_flight(evidence: RunEvidence, _: ViolationExample) -> bool:
    is_rejected = bool(evidence.logged("OutOfOrderSequenceException"))
    return is_rejected and evidence.run.contract.max_in_flight > 1


FIXED_DEFECTS = (
    Defect(
        id="KIP-101",
        title="A follower truncates to its own stale high watermark",
        versions=Versions(before="0.11"),
        link=KIPS,
        advice="Upgrade to 0.11 or later, including the message format.",
        signs={
            "replica-divergence": _follower_truncated,
            **dict.fromkeys(
                ("lost-write(explained)", "lost-write(divergent)", *TRACES_OF_LOSS),
                _lost_by_truncation,
            ),
        },
    ),
    Defect(
        id="KAFKA-5600",
        title="A new coordinator keeps the first of the generations that it loads",
        versions=Versions(since="0.11", before="0.11.0.1"),
        link=f"{JIRA}KAFKA-5600",
        advice="Upgrade to 0.11.0.1 or later.",
        signs=dict.fromkeys(
            ("lost-commit(in-sync)", "consume-repeat(committed)"), _offsets_were_reloaded
        ),
    ),
    Defect(
        id="KAFKA-5494",
        title="Brokers remember only one batch per producer",
        versions=Versions(since="0.11", before="1.0"),
        link=f"{JIRA}KAFKA-5494",
        advice="Upgrade to 1.0 or later, or allow one request in flight.",
        signs=dict.fromkeys(("client-gave-up(sequence)", "duplicate(log)"), _had_several_in_flight),
    ),
    Defect(
        id="KAFKA-2729",
        title="A deposed leader fails every ISR update on its cached znode version",
        versions=Versions(before="1.1"),
        link=f"{JIRA}KAFKA-2729",
        advice="Restart the broker, and upgrade to 1.1 or later.",
        signs={"isr-not-whole(caught-up)": _has_stale_znode_version},
    ),
    Defect(
        id="KIP-279",
        title="The leader returns a wrong end offset for an epoch that it does not have",
        versions=Versions(since="0.11", before="2.0"),
        link=f"{JIRA}KAFKA-6361",
        advice="Upgrade to 2.0 or later.",
        signs=dict.fromkeys(
            ("replica-divergence(in-sync)", "epoch-disorder(renamed)", "lost-write(divergent)"),
            _epochs_were_skipped,
        ),
    ),
    Defect(
        id="KAFKA-10706",
        title="A follower keeps a leader epoch without records, and never finishes truncating",
        versions=Versions(since="2.0", before="2.6.1"),
        link=f"{JIRA}KAFKA-10706",
        advice="Restart the follower, and upgrade to 2.6.1 or later.",
        signs={"isr-not-whole(truncating)": _has_unknown_epoch},
    ),
    Defect(
        id="KAFKA-12686",
        title="An ISR update stays in flight after the controller fails",
        versions=Versions(since="2.7", before="3.0"),
        link=f"{JIRA}KAFKA-12686",
        advice="Restart the leader, and upgrade to 3.0 or later.",
        signs={"isr-not-whole(caught-up)": _isr_update_never_completed},
    ),
    Defect(
        id="KIP-966",
        title="The last in-sync replica stays leader after losing unflushed records",
        versions=Versions(before="4.1"),
        link=KIPS,
        advice="Upgrade to 4.1 or later, which has eligible leader replicas, or flush every write.",
        signs=dict.fromkeys(
            ("lost-write(partly-destroyed)", "torn-transaction(partly-destroyed)", *TRACES_OF_LOSS),
            _only_replica_was_destroyed,
        ),
    ),
)

"""The rule `mirror-exercised`."""

from harness.journals.mirror import MirrorRead
from verifiers.facts.features.mirror import MIRROR
from verifiers.run_folder.mirror import MirrorRecord
from verifiers.verdict.adequacy.evidence import RunEvidence
from verifiers.verdict.adequacy.rule import RuleResult, not_applicable, rule, rule_result
from verifiers.verdict.adequacy.rules.load_during_faults import FEWEST_ACKED


@rule("mirror-exercised")
def mirror_exercised(evidence: RunEvidence) -> RuleResult:
    """The groups failed over, both clusters were read, and MirrorMaker did each of its jobs."""
    if (mirror := evidence.run.mirror) is None:
        return not_applicable("The run has no mirror.")
    if mirror.read is None:
        return rule_result(["The failover was not completed, or the two clusters were not read."])
    figures, spec = evidence.figures[MIRROR], mirror.spec
    lacks = {
        f"only {figures['copied']:,} records were copied": figures["copied"] < FEWEST_ACKED,
        "no offset sync was found": spec.writes_checkpoints and not figures["syncs"],
        "no checkpoint was found": spec.writes_checkpoints and not figures["checkpoints"],
        "no offset was synced to a group": spec.syncs_groups and not figures["synced_offsets"],
        "the baseline was not completed": not _has_baseline(mirror, mirror.read),
        f"with acks={spec.acks}, a leader of the target can lose copies. No fault made it do so, "
        "so give MirrorMaker acks=all": spec.acks != "all",
    }
    return rule_result(
        f"The mirror was not checked in full: {text}." for text, applies in lacks.items() if applies
    )


def _has_baseline(mirror: MirrorRecord, read: MirrorRead) -> bool:
    if mirror.spec.writes_checkpoints:
        return bool(mirror.due)
    return any(partition.is_due for partition in read.partitions)

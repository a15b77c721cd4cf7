"""The sentences about MirrorMaker."""

from verifiers.report import units
from verifiers.report.model import RunRecord


def valid_lead(record: RunRecord, faults: str) -> str:
    """Return the result of a VALID run in one sentence; empty if it has no mirror."""
    if not (section := record.report.mirror):
        return ""
    once = " exactly once" * section["is_exactly_once"]
    return (
        f"MirrorMaker {section['release']} copied {units.counted(section['copied'], 'record')}"
        f"{once} under {faults}, and no group skipped one after the failover."
    )


def notes(record: RunRecord) -> list[str]:
    """Return what the loss of the source has cost, and what was checked."""
    if not (section := record.report.mirror) or not section["groups"]:
        return []
    groups = ", ".join(
        f"{name} {units.count(own['read_again'])}"
        + f" and SKIPPED {units.count(own['skipped'])}" * bool(own["skipped"])
        for name, own in section["groups"].items()
    )
    total, failed = section["copied"] + section["uncopied"], section["failed_tasks"]
    return [
        f"When the source was lost, {units.count(section['uncopied'])} of "
        f"{units.counted(total, 'record')} had no copy. "
        f"On the target, the groups read again: {groups}.",
        f"MirrorMaker {section['release']} wrote {units.counted(section['syncs'], 'offset sync')}, "
        f"{units.counted(section['checkpoints'], 'checkpoint')} and "
        f"{units.counted(section['synced_offsets'], 'group offset')}."
        + f" A failed task needed {units.counted(failed, 'restart')}."
        * bool(failed),
    ]

"""The sentences about MirrorMaker."""

from harness.journals.verdict_sections import MirrorSection
from verifiers.report import units
from verifiers.report.model import RunRecord


def valid_lead(record: RunRecord, faults: str) -> str:
    """Return the result of a VALID run in one sentence; empty if it has no mirror."""
    if not (section := record.report.mirror):
        return ""
    once = " exactly once" * section["is_exactly_once"]
    if not section["groups"]:
        failover = ". It writes no checkpoints, so no failover was tested"
    elif _untranslated(section):
        failover = ", and no checkpoint let a group skip one"
    else:
        failover = ", and no group skipped one after the failover"
    return (
        f"MirrorMaker {section['release']} copied {units.counted(section['copied'], 'record')}"
        f"{once} under {faults}{failover}."
    )


def notes(record: RunRecord) -> list[str]:
    """Return what the loss of the source has cost, and what was checked."""
    if not (section := record.report.mirror):
        return []
    lines = []
    if total := section["copied"] + section["uncopied"]:
        lines.append(
            f"When the source was lost, {units.count(section['uncopied'])} of "
            f"{units.counted(total, 'record')} had no copy.{_read_again(section)}"
        )
    if untranslated := _untranslated(section):
        lines.append(
            f"Without a translated offset: {untranslated}. There, a group reads all records "
            "again, or with auto.offset.reset=latest skips them."
        )
    if section["groups"]:
        lines.append(
            f"MirrorMaker {section['release']} wrote "
            f"{units.counted(section['syncs'], 'offset sync')}, "
            f"{units.counted(section['checkpoints'], 'checkpoint')} and "
            f"{units.counted(section['synced_offsets'], 'group offset')}."
        )
    if failed := section["failed_tasks"]:
        lines.append(f"A task of MirrorMaker failed {units.counted(failed, 'time')}.")
    if untested := section.get("untested"):
        lines.append(f"Not tested of your configuration: {', '.join(untested)}.")
    return lines


def _read_again(section: MirrorSection) -> str:
    groups = ", ".join(
        f"{name} {units.count(own['read_again'])}"
        + f" and SKIPPED {units.count(own['skipped'])}" * bool(own["skipped"])
        for name, own in section["groups"].items()
    )
    return f" On the target, the groups read again: {groups}." if groups else ""


def _untranslated(section: MirrorSection) -> str:
    return ", ".join(
        f"{name} in {units.counted(count, 'partition')}"
        for name, own in section["groups"].items()
        if (count := own.get("untranslated"))
    )

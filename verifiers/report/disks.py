"""Describes the replica logs on the brokers' disks, as a table and in sentences."""

from collections.abc import Callable, Iterator, Sequence
from itertools import zip_longest

from harness.journals.verdict_sections import (
    LocatedRecords,
    LostRange,
    ReplicaEntry,
    ReplicasSection,
)
from verifiers.report.units import count

_MAX_ROWS = 300
_MAX_RANGES = 10
_MAX_EPOCHS = 6


def table(replicas: ReplicasSection) -> list[dict[str, str]]:
    """Return a row for each replica, by partition and broker; empty if none was compared."""
    rows = [
        (name, int(broker), log)
        for broker, logs in replicas.get("brokers", {}).items()
        if broker.isdigit()
        for name, log in logs.items()
    ]

    def sort_key(row: tuple[str, int, ReplicaEntry]) -> tuple[str, int, int]:
        topic, _, number = row[0].rpartition("-")
        return (topic, int(number) if number.isdigit() else 0, row[1])

    return [_row(*row) for row in sorted(rows, key=sort_key)[:_MAX_ROWS]]


def _row(name: str, broker: int, log: ReplicaEntry) -> dict[str, str]:
    in_sync = log.get("in_sync")
    role = "unknown" if in_sync is None else "in the ISR" if in_sync else "not in the ISR"
    if log.get("leader"):
        role = "leader"
    numbers = ("leo", "high_watermark", "recovery_point", "batches", "size_bytes")
    return {
        "partition": name,
        "broker": str(broker),
        "role": role,
        **{key: _number(log.get(key)) for key in numbers},
        "epochs": _epochs(log.get("epochs", ())),
        "problem": str(log.get("problem") or ""),
    }


def _number(value: object) -> str:
    return count(value) if isinstance(value, int) else "—"


def _epochs(entries: Sequence[Sequence[int]]) -> str:
    if not entries:
        return "—"
    epochs = [
        f"{entry[0]} from {_number(entry[1])}"
        for entry in entries[-_MAX_EPOCHS:]
        if len(entry) == 2
    ]
    return ("… " if len(entries) > _MAX_EPOCHS else "") + ", ".join(epochs)


def sentences(replicas: ReplicasSection, format_time: Callable[[str], str]) -> list[str]:
    """Return whether the replicas were compared, and which disks still have the lost records.

    `format_time` formats a broker's UTC timestamp.
    """
    if not replicas:
        return []
    compared = "The replicas were compared batch by batch, up to the high watermark."
    if not replicas.get("compared"):
        compared = "The replicas were not compared in full: see the verdict's reasons."
    located = replicas.get("located")
    return [compared, *(_locations(located, format_time) if located else ())]


def _locations(located: LocatedRecords, format_time: Callable[[str], str]) -> Iterator[str]:
    held, gone = located.get("held", 0), located.get("gone", 0)
    yield (
        f"Of {_number(located.get('lost'))} lost records, {count(held)} are still on a disk and "
        f"{count(gone)} are on none."
    )
    ranges = located.get("stretches", ())
    for lost_range in ranges[:_MAX_RANGES]:
        yield _lost_range(lost_range, format_time)
    if len(ranges) > _MAX_RANGES:
        yield f"{len(ranges) - _MAX_RANGES:,} more ranges: see verdict.json."


def _lost_range(lost: LostRange, format_time: Callable[[str], str]) -> str:
    first, last = _number(lost.get("first")), _number(lost.get("last"))
    partition = f"{lost.get('topic')}/{lost.get('partition')}"
    offsets = f"{partition}, offsets {first} to {last} ({_number(lost.get('count'))} lost)"
    held, lacking = str(lost.get("held_by") or ""), str(lost.get("lacking") or "")
    location = f"still on {_brokers(held)}, not on {_brokers(lacking)}" if held else "on no broker"
    cause = "no broker logged a truncation there after the send"
    if lost.get("cut_by"):
        cause = _truncations(lost, format_time)
        if (epoch := lost.get("cut_epoch")) is not None:
            cause += f"; the log continues in leader epoch {epoch}"
    return f"{offsets}: {location}; {cause}."


def _truncations(lost: LostRange, format_time: Callable[[str], str]) -> str:
    # These are parallel comma-separated lists.
    columns = [str(lost.get(key) or "").split(",") for key in ("cut_by", "cut_to", "cut_at_utc")]
    return "; ".join(
        f"broker {broker} truncated its log to offset "
        + (count(int(offset)) if offset.isdecimal() else offset)
        + (f" at {format_time(utc)}" if utc else "")
        for broker, offset, utc in zip_longest(*columns, fillvalue="")
    )


def _brokers(ids: str) -> str:
    names = [name for name in ids.split(",") if name]
    if not names:
        return "no broker"
    return ("broker " if len(names) == 1 else "brokers ") + ", ".join(names)

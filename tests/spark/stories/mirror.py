"""MirrorMaker: its copies and its translations of offsets, each with its near misses."""

import io

import pyarrow as pa
import pyarrow.parquet as pq

from harness.history.mirror import OFFSETS, OFFSETS_FILE, RECORDS, RECORDS_FILE
from tests.spark.ops import TOPIC, filler
from tests.spark.run_events import journals, ns
from tests.spark.story import Story, row

PLACE = {"topic": TOPIC, "partition": 0}
FORBIDDEN, PERMITTED = [("forbidden", "")], [("permitted", "")]
UNDECIDED = [("unknown", "")]


def parquet(rows, schema):
    pq.write_table(pa.Table.from_pylist(rows, schema), file := io.BytesIO())
    return file.getvalue()


def log(side, text):
    """A character is an offset. `.` has no record, a capital is aborted, and `é` is a changed e."""
    return [
        {
            **PLACE,
            "side": side,
            "offset": offset,
            "id": ord(each.lower().replace("é", "e")),
            "content": int(each == "é"),
            "timestamp_ms": 1,
            "is_committed": each.islower(),
        }
        for offset, each in enumerate(text)
        if each != "."
    ]


def case(
    title,
    source,
    target,
    *finds,
    offsets=(),
    ruling=FORBIDDEN,
    lines=(),
    start=0,
    is_due=False,
    **spec,
):
    """`offsets` have a kind, an upstream and a downstream, and are at 10 ms, 20 ms and so on."""
    translations = [
        {
            **PLACE,
            "kind": kind,
            "group": None if kind == "sync" else "g",
            "upstream": upstream,
            "downstream": downstream,
            "timestamp_ms": 10 * number,
            "position": number,
        }
        for number, (kind, upstream, downstream) in enumerate(offsets, 1)
    ]
    read = {
        "event": "read",
        "time_ns": ns(400),
        "disaster_ms": 1000,
        "partitions": [{**PLACE, "start": start, "end": len(target), "is_due": is_due}],
    }
    return Story(
        title=f"a mirror: {title}",
        why="docs/guides/mirror.md",
        ops=filler(2),
        finds=finds,
        meta={"mirror": {"release": "4.4.0", **spec}},
        rulings={finds[0]["anomaly"]: ruling} if finds else {},
        files={
            **journals(),
            "mirror.jsonl": [*lines, read],
            RECORDS_FILE: parquet(log("source", source) + log("target", target), RECORDS),
            OFFSETS_FILE: parquet(translations, OFFSETS),
        },
    )


def found(anomaly, kind, offset, **detail):
    return row(f"mirror-{anomaly}", kind, offset=offset, **{k: str(v) for k, v in detail.items()})


def records():
    yield case("it is empty", "", "")
    yield case("markers shift the offsets", "ab.cd.", "abcd")
    yield case("the end was not copied yet", "abcd", "ab")
    yield case(
        "the end of an idle partition is missing",
        "abc",
        "ab",
        found("lost", "skipped", 2, last_copied=1, target_start=0),
        is_due=True,
    )
    yield case("a hole", "abc", "ac", found("lost", "skipped", 1, last_copied=2, target_start=0))
    yield case(
        "the target has deleted a record",
        "ab",
        ".b",
        found("lost", "deleted", 0, last_copied=1, target_start=1),
        start=1,
    )
    yield case("an aborted record has no copy", "aBc", "ac")
    yield case("an aborted record is copied", "aBc", "abc")
    yield case(
        "it copies an aborted record with read_committed",
        "aBc",
        "abc",
        found("altered", "aborted", 1, target_offset=1),
        reads_committed=True,
    )
    yield case(
        "it copies an aborted record in exactly-once mode",
        "aBc",
        "abc",
        found("altered", "aborted", 1, target_offset=1),
        is_exactly_once=True,
    )
    yield case("a foreign record", "ab", "axb", found("altered", "phantom", None, target_offset=1))
    yield case("a changed record", "de", "dé", found("altered", "changed", 1, target_offset=1))
    yield case("an overtaken one", "abc", "acb", found("altered", "reordered", 1, target_offset=2))
    yield case(
        "a restart repeats a record",
        "abc",
        "abbc",
        found("duplicate", "at-least-once", 1, last_copy=2, times=2),
        ruling=PERMITTED,
    )
    yield case(
        "a repeat in exactly-once mode",
        "abc",
        "abbc",
        found("duplicate", "exactly-once", 1, last_copy=2, times=2),
        is_exactly_once=True,
    )
    yield case("the repeat is aborted", "abc", "aB.bc.", is_exactly_once=True)


def translations():
    logs = "ab.cd.", "abcd"
    yield case("a right sync", *logs, offsets=[("sync", 3, 2)])
    yield case(
        "a wrong sync", *logs, found("offset", "sync", 3, target_offset=3), offsets=[("sync", 3, 3)]
    )
    right = [(kind, 3, at) for kind in ("checkpoint", "group", "failover") for at in (0, 2)]
    yield case("a group reads again, or resumes exactly", *logs, offsets=right)
    for kind in ("checkpoint", "group", "failover"):
        yield case(
            f"a {kind} skips a record",
            *logs,
            found("offset", kind, 3, group="g", skips=3, target_offset=3),
            offsets=[(kind, 3, 3)],
        )
    yield case("a group is ahead of it", "abcd", "ab", offsets=[("checkpoint", 4, 2)])
    yield case(
        "a checkpoint is beyond the target's end",
        "abcd",
        "ab",
        found("offset", "checkpoint", 4, group="g", target_offset=3),
        offsets=[("checkpoint", 4, 3)],
    )
    again = found("duplicate", "at-least-once", 0, last_copy=3, times=2)
    yield case(
        "the source is lost while it copies again",
        "abc",
        "abca",
        again,
        ruling=PERMITTED,
        offsets=[("checkpoint", 1, 4)],
    )


def checkpoints():
    logs, back = ("abcd", "abcd"), [("checkpoint", 3, 3), ("checkpoint", 3, 1)]
    yield case(
        "a checkpoint goes back",
        *logs,
        found("checkpoint", "backward", 3, group="g", previous=3, target_offset=1),
        offsets=back,
    )
    yield case("the group went back too", *logs, offsets=[back[0], ("checkpoint", 1, 1)])
    due = {"event": "checkpoint-due", "time_ns": 1, "since_ms": 25, "group": "g", "offset": 1}
    lines, first, late = [due | PLACE], ("sync", 0, 0), ("sync", 3, 3)
    synced = ("checkpoint", 1, 1), ("group", 1, 1)
    for kind, syncs in (("missing", [first]), ("lagging", [first, late])):
        yield case(
            f"no checkpoint, of the kind {kind}",
            *logs,
            found("checkpoint", kind, 1, group="g"),
            offsets=syncs,
            lines=lines,
        )
    yield case("a due checkpoint came", *logs, offsets=[first, *synced], lines=lines)
    yield case(
        "a checkpoint is not synced",
        *logs,
        found("checkpoint", "unsynced", 1, group="g", previous=1),
        offsets=[first, synced[0]],
        lines=lines,
        ruling=UNDECIDED,
    )
    yield case("no group sync", *logs, offsets=[first, synced[0]], lines=lines, syncs_groups=False)
    yield case("every sync is after the group", *logs, offsets=[late], lines=lines)
    yield case("its sync came too late", *logs, offsets=[late, late, first], lines=lines)


def restarts():
    logs, syncs = ("abcd", "abcd"), [("sync", 0, 0), ("sync", 3, 3)]
    due = PLACE | {"event": "checkpoint-due", "time_ns": 1, "since_ms": 99, "group": "g"}
    for release, precedes_start, kind, ruling in (
        ("3.7.0", True, "forgotten", UNDECIDED),
        ("3.7.0", False, "lagging", FORBIDDEN),
        ("3.7.1", True, "lagging", FORBIDDEN),
    ):
        yield case(
            f"{release} has no checkpoint {'before' if precedes_start else 'after'} its start",
            *logs,
            found("checkpoint", kind, 1, group="g"),
            offsets=syncs,
            lines=[due | {"offset": 1, "precedes_start": precedes_start}],
            ruling=ruling,
            release=release,
        )
    rewound = [("sync", 0, 0), ("sync", 3, 3), ("sync", 2, 2)]
    old, new = ([("checkpoint", at, at), ("group", at, at)] for at in (0, 2))
    behind, after = [due | {"offset": 1}], [due | {"offset": 2}]
    yield case(
        "a group without a checkpoint is behind a rewind",
        *logs,
        found("checkpoint", "rewound", 1, group="g"),
        offsets=rewound,
        lines=behind,
        ruling=UNDECIDED,
    )
    yield case("an old checkpoint is behind a rewind", *logs, offsets=old + rewound, lines=behind)
    yield case(
        "a group keeps its old checkpoint after a rewind",
        *logs,
        found("checkpoint", "stale", 2, group="g", previous=0),
        offsets=old + rewound,
        lines=after,
    )
    yield case("a new checkpoint after a rewind", *logs, offsets=old + rewound + new, lines=after)


def stops():
    logs = "abcd", "abcd"
    failed = {"event": "task-failed", "time_ns": ns(350), "error": "TimeoutException"}
    yield case(
        "a task fails",
        *logs,
        row("mirror-stuck", "task", topic=None, partition=None, at_s=350, error="TimeoutException"),
        lines=[failed],
    )
    yield case("an operator restarts a failed task", *logs, lines=[failed], restarts_tasks=True)
    stuck = {"event": "stuck", "time_ns": ns(350), "lacking": "records", "still_s": 120}
    yield case(
        "it stops copying",
        *logs,
        row("mirror-stuck", "records", partition=None, at_s=350, still_s="120.0"),
        lines=[stuck | {"topic": TOPIC}],
    )


STORIES = (*records(), *translations(), *checkpoints(), *restarts(), *stops())

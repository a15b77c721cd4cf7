"""The commits of `age_coordinators`, in a run whose workload has no group."""

from tests.spark.ops import TOPIC
from tests.spark.run_events import ns
from tests.spark.story import Story, row

WHY = "an acknowledged offset commit must survive a change of the coordinator"
NOT_COORDINATOR = 16


def commit(offset, partition, *fetched, error_code=0):
    line = {
        "group": "tenant",
        "topic": TOPIC,
        "partition": partition,
        "offset": offset,
        "time_ns": ns(offset),
        "error_code": error_code,
    }
    read = {"fetched": dict(zip("01", fetched, strict=False)), "fetched_ns": ns(offset + 0.5)}
    return line | read if fetched else line


def history(third_error, last_read):
    """Commit 3 fails, and commit 4 is acknowledged in its place."""
    return [
        commit(1, 0, 1, -1),
        commit(2, 1, 1, 2),
        commit(3, 0, error_code=third_error),
        commit(4, 0),
        commit(5, 1, last_read, 5),
        commit(6, 0, 6, 5),
    ]


def lost(**fetched):
    detail = {"group": "tenant", "committed_ns": str(ns(4)), **fetched}
    return [row("lost-commit", "in-sync", offset=4, at_s=5.5, **detail)]


STORIES = tuple(
    Story(
        title=f"a probed commit {what}",
        why=WHY,
        finds=finds,
        files={"commits.jsonl": lines},
        rulings={"lost-commit": [("forbidden", "")] * len(finds)},
    )
    for what, lines, finds in (
        ("is read back", history(None, 4), []),
        ("is replaced by an older one", history(None, 1), lost(fetched="1")),
        ("is gone", history(None, -1), lost()),
        ("is replaced by an abandoned request", history(None, 3), []),
        ("is replaced by a rejected request", history(NOT_COORDINATOR, 3), lost(fetched="3")),
    )
)

"""Changes that operations requested: completed, stuck, lost and undecided."""

from dataclasses import replace

from harness.core.changes import Change
from tests.operation_lines import MOVE, requested, seen, unanswered
from tests.spark.story import Row, Story, row

_COMMITTED = "KIP-631: the controller acknowledges a change after committing it"
_NO_EVIDENCE = "missing evidence is UNKNOWN"
OLD, NEW, BOTH = (1, 2, 3), (4, 2, 3), (4, 2, 3, 1)
LEVEL = Change(kind="feature", name="metadata.version", value=(27,))


def of_move(anomaly: str, kind: str, at_s: float, **detail: str) -> Row:
    known = {"fault": "1", "what": "replicas of orders-0", "requested": "4,2,3"}
    return row(anomaly, kind, at_s=at_s, **known, **detail)


STORIES = (
    Story(
        title="a reassignment that completed and lasted is no anomaly",
        why=_COMMITTED,
        operations=requested(MOVE, seen(11, NEW), seen(90, NEW, final=True)),
    ),
    Story(
        title="a rejected request promises nothing",
        why=_COMMITTED,
        operations=requested(MOVE, response="rejected"),
    ),
    Story(
        title="a reassignment that stays in progress with all replicas in the ISR is stuck",
        why="KIP-455: a reassignment completes when its new replicas are in the ISR",
        operations=requested(MOVE, seen(80, BOTH, healthy_s=60, is_pending=True)),
        finds=[of_move("operation-stuck", "in-progress", 80, seen="4,2,3,1", healthy_s="60.0")],
        reasons=["operation-stuck was found 1 time"],
    ),
    Story(
        title="a new replica that is still catching up leaves the reassignment undecided",
        why="replication design: catch-up has no time limit",
        operations=requested(MOVE, seen(80, BOTH, is_pending=True, is_copying=True)),
        finds=[of_move("operation-stuck", "catching-up", 80, seen="4,2,3,1", healthy_s="0.0")],
        reasons=["operation-stuck: 1 "],
    ),
    Story(
        title="a feature level that healthy brokers never show is stuck",
        why=_COMMITTED,
        operations=requested(LEVEL, seen(80, (21,), healthy_s=60)),
        finds=[
            row(
                "operation-stuck",
                "not-applied",
                topic=None,
                partition=None,
                at_s=80,
                fault="1",
                what="level of metadata.version",
                requested="27",
                seen="21",
                healthy_s="60.0",
            )
        ],
        reasons=["operation-stuck was found 1 time"],
    ),
    Story(
        title="an assignment that returns to its old value is lost",
        why=_COMMITTED,
        operations=requested(MOVE, seen(11, NEW), seen(90, OLD, healthy_s=60, final=True)),
        finds=[of_move("operation-lost", "reverted", 90, seen="1,2,3", healthy_s="60.0")],
        reasons=["operation-lost was found 1 time"],
    ),
    Story(
        title="a result that could not be read back is undecided",
        why=_NO_EVIDENCE,
        operations=requested(MOVE, seen(11, NEW), unanswered(90)),
        finds=[of_move("operation-lost", "unchecked", 90, healthy_s="0.0")],
        reasons=["operation-lost: 1 "],
    ),
    Story(
        title="a request that timed out may take effect after a later one",
        why="a paused broker forwards the requests in its socket buffer when it continues",
        operations=[
            *requested(replace(MOVE, value=OLD), seen(6, OLD), at_s=5, attempts=2),
            *requested(MOVE, seen(11, NEW), seen(90, OLD, final=True), number=2),
        ],
    ),
)

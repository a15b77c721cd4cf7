"""What an error of `error_sweep` explains, and the near misses that it does not."""

from tests.spark.ops import event, txn
from tests.spark.stories.clients import ended, fatal
from tests.spark.story import Story, row

S = 1_000_000_000
NO_FAULT = {"process": 1, "family": "record", "begins_ns": [], "ends_ns": []}
_WHY = "only the recorded error explains what its client does"


def returned(process, error, from_s, stop_s=None):
    own = {
        "error": error,
        "from_ns": round(from_s * S),
        "to_ns": round((from_s + 1) * S),
        "stop_ns": stop_s and round(stop_s * S),
    }
    return {"clients": [ended(p, 0) | {"returned": [own] if p == process else []} for p in (1, 2)]}


# fmt: off
STORIES = (
    *(
        Story(
            title=f"a fatal error is {kind} if {case}",
            why=_WHY,
            ops=[txn("ok", 1, 0), fatal(1, "_FENCED: Local: fenced")],
            timeline=timeline,
            finds=[
                row("client-gave-up", kind, topic=None, partition=None, process=1, at_s=1,
                    error="_FENCED", words="_FENCED: Local: fenced"),
            ],
        )
        for case, kind, timeline in (
            ("the proxy had returned a fatal one", "injected", returned(1, "X", 0.5, 2)),
            ("the proxy had returned a retriable one", "fenced", returned(1, "X", 0.5)),
            ("another client got that", "fenced", returned(2, "X", 0.5, 2)),
            ("the proxy returned it later", "fenced", returned(1, "X", 1.5, 2)),
            ("another error had followed it", "fenced", returned(1, "X", 0.5, 0.8)),
        )
    ),
    *(
        Story(
            title=f"INVALID_RECORD is {'not ' * is_found}explained if the proxy returned {case}",
            why=_WHY,
            ops=[txn("ok", 1, 0), event(1, "error", detail="INVALID_RECORD: odd")],
            timeline={"error_windows": [NO_FAULT | {"returned": errors["clients"][0]["returned"]}]},
            finds=[
                row("unexplained-answer", "record", topic=None, partition=None, process=1, at_s=1,
                    error="INVALID_RECORD", to="event", words="INVALID_RECORD: odd"),
            ] * is_found,
        )
        for case, is_found, errors in (
            ("it just before", False, returned(1, "INVALID_RECORD", 0.5)),
            ("it later", True, returned(1, "INVALID_RECORD", 1.5)),
            ("it to another client", True, returned(2, "INVALID_RECORD", 0.5)),
            ("another error", True, returned(1, "INVALID_TIMESTAMP", 0.5)),
        )
    ),
)
# fmt: on

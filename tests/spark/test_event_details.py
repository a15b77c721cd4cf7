"""The typed columns of a client event."""

from verifiers.facts.history.event_details import DETAIL_COLUMNS, client_events
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import TEXT, struct

CASES = {
    ("subscribe", "auto-polled my group"): {"commit_mode": "auto-polled", "group": "my group"},
    ("subscribe", "auto-polled"): {},
    ("subscribe", None): {},
    ("crash", "the process ended"): {},
    ("committed", "12"): {"requested_ns": 12},
    ("offset-fetch", "soon"): {},
    ("init", "12"): {"init_s": 12.0},
    ("init", "unanswered"): {},
    ("acquired", "12"): {"delivery_count": 12},
    ("rebalance", "lost"): {"change": "lost"},
    ("acknowledge", "release"): {"ack": "release"},
    ("acknowledged", "ok"): {"ack_result": "ok"},
    ("instance-fenced", "FENCED_INSTANCE_ID"): {"error": "FENCED_INSTANCE_ID"},
    ("error", "commit: _TIMED_OUT: late"): {"error": "_TIMED_OUT", "is_unanswered_commit": True},
    ("error", "commit: UNKNOWN_MEMBER_ID: no"): {"error": "UNKNOWN_MEMBER_ID"},
    ("error", "UNKNOWN_PRODUCER_ID: no"): {"error": "UNKNOWN_PRODUCER_ID", "may_be_fatal": True},
    ("error", "new producer after: _FATAL: no"): {"error": "_FATAL", "is_replacement": True},
    ("error", "_AUTHENTICATION: SASL failed: Local: Timed out"): {
        "error": "_AUTHENTICATION",
        "is_interrupted_login": True,
    },
    ("fatal", "_FATAL: Unable to produce message"): {"error": "_FATAL", "lacks_cause": True},
}


def test_a_detail_fills_only_the_columns_of_its_event(spark):
    rows = client_events(frame_of(spark, list(CASES), struct(f=TEXT, detail=TEXT))).collect()

    assert {
        (row["f"], row["detail"]): {name: row[name] for name in DETAIL_COLUMNS if row[name]}
        for row in rows
    } == CASES

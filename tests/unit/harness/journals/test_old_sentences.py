"""Typed loss causes and reasons: recovered from the sentences of releases, and rendered."""

from dataclasses import replace

import pytest

from harness.journals.old_sentences import parse_loss_cause
from harness.journals.reasons import LossCause, LossCode
from harness.journals.verdict import Report
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult

ORDERS = {"topic": "orders", "partition": 0}
TRUNCATED = "broker 2 cut orders-0 to offset 1,077 at 3.1 s"

# fmt: off
CAUSES = [
    (
        "broker 3 lost the lead of orders-0 to broker 1 at 23.3 s, whose log went on at offset "
        "6,252, under broker_kill of broker 3 (2)",
        LossCause(
            code=LossCode.LEADER_CHANGE, at_s=23.3, **ORDERS, broker=3, new_leader=1, offset=6252,
            fault="broker_kill", fault_id="2", fault_brokers=(3,),
        ),
        "leadership of orders-0 moved from broker 3 to broker 1 at 23.3 s, during fault 2 "
        "(broker_kill on broker 3). The new leader's log continues at offset 6,252",
    ),
    (
        "broker 3 lost the lead of run-1-4 to nobody at -0.5 s; the log went on at offset 0",
        LossCause(
            code=LossCode.LEADER_CHANGE, at_s=-0.5, topic="run-1", partition=4, broker=3, offset=0
        ),
        "run-1-4 lost its leader, broker 3, at -0.5 s. The new leader's log continues at offset 0",
    ),
    (
        "broker 4 led orders-0, neither in the ISR nor eligible, from 60.0 s on",
        LossCause(code=LossCode.LAST_KNOWN_LEADER, at_s=60.0, **ORDERS, broker=4),
        "broker 4 became the leader of orders-0 at 60.0 s, although it was neither in the ISR nor "
        "an eligible leader replica",
    ),
    (
        TRUNCATED,
        LossCause(code=LossCode.TRUNCATION, at_s=3.1, **ORDERS, broker=2, offset=1077),
        "broker 2 truncated orders-0 to offset 1,077 at 3.1 s",
    ),
    (
        "power_loss of broker 2 cut __transaction_state at 3.1 s",
        LossCause(
            code=LossCode.TRUNCATION, at_s=3.1, topic="__transaction_state", broker=2,
            fault="power_loss", fault_brokers=(2,),
        ),
        "power_loss on broker 2 truncated __transaction_state at 3.1 s",
    ),
    (
        "partition of broker 1 and 2 from 10.0 s to 20.0 s (4), and acks=0",
        LossCause(
            code=LossCode.ACKS_0, at_s=10.0, until_s=20.0, fault="partition", fault_id="4",
            fault_brokers=(1, 2),
        ),
        "acks=0, and fault 4 (partition on brokers 1 and 2) was active from 10.0 s until 20.0 s",
    ),
    ("a flood", LossCause(code=LossCode.UNCLASSIFIED), ""),
]
# fmt: on


@pytest.mark.parametrize(("old", "cause", "new"), CAUSES)
def test_an_old_sentence_gives_the_record_that_renders_the_new_one(old, cause, new):
    assert parse_loss_cause(old) == replace(cause, text=old)
    assert cause.text == new


def test_an_old_verdict_gets_typed_records():
    report = Report.read(
        {
            "schema": 1,
            "verdict": "INVALID",
            "reasons": ["lost-write was found 4,602 times: Forbidden.", "No fault is proven."],
            "anomalies": {
                "lost-write": {"count": 4602, "examples": [{"detail": {"lost_by": TRUNCATED}}]}
            },
            "replicas": {"located": {"causes": {"a flood": 1, TRUNCATED: 4601}}},
        }
    )

    assert [(reason.code, reason.anomaly) for reason in report.reason_details] == [
        ("forbidden-anomaly", "lost-write"),
        ("unclassified", None),
    ]
    assert [cause.summary for cause in report.loss_causes] == [
        f"4,601 records lost: {TRUNCATED}.",
        "1 record lost: a flood.",
    ]
    assert report.loss_cause_of(report.anomalies["lost-write"].examples[0]).offset == 1077
    assert Report.read(report.to_json()) == report


def test_doubts_follow_the_codes_and_only_old_lines_follow_the_position():
    line = {
        "settings": {},
        "verdict": "INVALID",
        "reasons": ["first", "second"],
        "fingerprints": [{"anomaly": "lost-write"}, {"anomaly": "lost-write", "kind": "unread"}],
    }
    coded = {**line, "reason_codes": ["rule-broken", "forbidden-anomaly"]}

    assert ScenarioResult.read(line).doubts == ("second",)
    assert ScenarioResult.read(coded).doubts == ("first",)

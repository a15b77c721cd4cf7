"""The sign of each fresh bug matches that bug. Do not read this while changing the search."""

import json

import pytest

from tests.bench._client_bugs import CLIENT_BUGS
from tests.bench._client_signs import Run
from tests.bench._fresh_signs import FRESH_SIGNS
from tests.bench.power_tests.test_client_signs import client, events, go_stack, kafkajs, write_run


def example(anomaly, kind, *, process=200, partition=None, **detail):
    row = {"anomaly": anomaly, "kind": kind, "process": process, "topic": "t", "time_ns": 99}
    return {"anomalies/1.parquet": [row | {"partition": partition, "detail": detail or {"": ""}}]}


def gave_up(words):
    return example("client-gave-up", "sequence", words=words)


def member(*steps):
    """Each step is a rebalance callback or a "record" of partition 0."""
    rows = [
        {"process": 200, "partition": 0, "time_ns": number, "f": "rebalance", "detail": step}
        for number, step in enumerate(steps)
    ]
    return {
        "history/event/200.parquet": [row for row in rows if row["detail"] != "record"],
        "history/poll/200.parquet": [row for row in rows if row["detail"] == "record"],
    }


def stalled(**keys):
    return example("client-stuck", "poll", **keys)


def log_from(offset):
    return {"history/final/9.parquet": [{"topic": "t", "partition": 0, "offset": offset}]}


def overwritten(*, process=1, outcome="fail", invoke_ns=1, complete_ns=4):
    """The final read has value 1 at the offset that value 2 was acknowledged with."""
    first = {"process": process, "type": outcome, "value": 1, "invoke_ns": invoke_ns}
    second = {"process": 1, "type": "ok", "value": 2, "invoke_ns": 2}
    return {
        "history/final/9.parquet": [{"value": 1, "partition": 0, "offset": 5}],
        "history/send/1.parquet": [
            first | {"partition": 0, "offset": None, "complete_ns": complete_ns},
            second | {"partition": 0, "offset": 5, "complete_ns": 5},
        ],
    }


def described(**document):
    return {"run.json": json.dumps(document)}


DESYNC = "failed due to sequence desynchronization with broker 1 (last partition error "
UNVALIDATED = "Unable to validate offset and epoch: Local: Host resolution failure"
LEFT = ("error", "commit: CommitFailedException: the consumer is not part of an active group")
CLOSED = "panic: send on closed channel\n\ngoroutine 9 [running]:"
CLOSING = "producer/broker/2 state change to [closing] because EOF"
RETRYING = "producer/broker/2 state change to [retrying] on t/0 because kafka server: Not leader"
NEAREST = (
    "[WARN] received OFFSET_OUT_OF_RANGE, resetting to the nearest offset; either …; "
    "broker: 1, topic: t, partition: 0, prior_offset: 5"
)
RETAINED = ("assigned", "record", "revoked", "assigned")
UNMUTE = ("    self._accumulator.muted.remove(batch.topic_partition)", "KeyError: TopicPartition()")
GENERATION = "Specified group generation id is not valid"

CASES = {
    "librdkafka-4438": (
        "client-gave-up(sequence)",
        gave_up("ProduceRequest for t [0] failed with rewound sequence number on broker 1"),
        gave_up("Unable to reconstruct MessageSet"),
    ),
    "librdkafka-4447": (
        "poll-skip(assign)",
        client(f"%4|OFFSET| t [0]: offset reset (at offset INVALID) to offset END: {UNVALIDATED}"),
        client("%4|OFFSET| t [0]: offset reset (at offset 7) to offset END: Offset out of range"),
    ),
    "librdkafka-4783": (
        "client-stuck(join)",
        client("#2  0x7f in performReassignments () from librdkafka.so.1", suffix="stacks"),
        client("#2  0x7f in rd_kafka_q_serve () from librdkafka.so.1", suffix="stacks"),
    ),
    "KAFKA-19242": (
        "consume-skip(after-processing)",
        events(LEFT, ("rebalance", "assigned")),
        events(LEFT, ("rebalance", "lost"), ("rebalance", "assigned")),
        events(("error", "commit: REBALANCE_IN_PROGRESS"), ("rebalance", "assigned")),
    ),
    "sarama-3630": (
        "client-gave-up(client-side)",
        go_stack(CLOSED, "sarama.(*brokerConsumer).queueSubscription"),
        go_stack(CLOSED, "sarama.(*partitionConsumer).sendError"),
    ),
    "sarama-3801": (
        "nonmonotonic-send(order)",
        client(CLOSING, "producer/broker/3 shut down", RETRYING),
        client(CLOSING, "producer/broker/2 shut down", RETRYING),
        client(CLOSING, RETRYING, "Retrying batch for t-0 because of kafka server: Not leader"),
        client(CLOSING, RETRYING.replace("t/0", "t/1")),
        client(RETRYING),
    ),
    "franz-go-changelog-1.21.7": (
        "poll-skip(assign)",
        client(NEAREST) | log_from(6),
        client(NEAREST) | log_from(0),
        client(NEAREST.replace("partition: 0", "partition: 1")) | log_from(6),
    ),
    "franz-go-1484": (
        "lost-write(unexplained)",
        overwritten(),
        overwritten(process=2),
        overwritten(outcome="ok"),
        overwritten(invoke_ns=3),
        overwritten(complete_ns=6),
        overwritten(outcome="info", complete_ns=None),
        overwritten() | described(contract={"idempotence": False}),
    ),
    "franz-go-1485": (
        "revoked-delivery(revoked)",
        member("assigned", "revoked", "record"),
        member("assigned", "record", "revoked", "record"),
        member("assigned", "lost", "record"),
    ),
    "kafka-python-3132": (
        "client-stuck(poll)",
        member(*RETAINED) | stalled(partitions="0,2"),
        member(*RETAINED) | stalled(partitions="1"),
        member(*RETAINED) | stalled(process=201),
        member(*RETAINED, "record") | stalled(),
        member("assigned", "record", "lost", "assigned") | stalled(),
    ),
    "kafka-python-3165": (
        "client-stuck(silent)",
        client(*UNMUTE) | example("client-stuck", "silent", process=0),
        client("    del self._batches[tp]", UNMUTE[1]) | example("client-stuck", "silent"),
        client(*UNMUTE)
        | example("client-stuck", "silent")
        | described(clients=[{"process": 200, "role": "consumer"}]),
    ),
    "kafkajs-1474": (
        "client-gave-up(fatal)",
        kafkajs(f"[Consumer] Crash: KafkaJSNonRetriableError: {GENERATION}"),
        kafkajs(f"[Consumer] Crash: KafkaJSNumberOfRetriesExceeded: {GENERATION}"),
        kafkajs(f"[Connection] Response Heartbeat: {GENERATION}"),
    ),
}
"""By bug: its violation, the files of a match, and those of each near miss."""


def test_every_fresh_bug_has_a_sign_with_a_test():
    fresh = {name for name, bug in CLIENT_BUGS.items() if bug.is_held_out}

    assert fresh == FRESH_SIGNS.keys() == CASES.keys()


@pytest.mark.parametrize("bug", CASES)
def test_a_find_needs_the_violation_and_the_evidence(tmp_path, bug):
    violation, match, *near_misses = CASES[bug]

    def shown(name, violation, files):
        return FRESH_SIGNS[bug].shown_by(write_run(tmp_path / name, violation, files))

    assert shown("match", violation, match) == "found"
    assert shown("unrelated", "app-phantom()", match) in ("happened", "nothing")
    for number, files in enumerate(near_misses):
        assert shown(str(number), violation, files) == "other"


@pytest.mark.parametrize("bug", CASES)
def test_a_folder_with_only_a_verdict_has_no_evidence(tmp_path, bug):
    name, _, kind = CASES[bug][0].rstrip(")").partition("(")
    verdict = {"anomalies": {name: {"forbidden_kinds": [kind]}}}
    (tmp_path / "verdict.json").write_text(json.dumps(verdict))

    assert FRESH_SIGNS[bug].shown_by(Run(tmp_path)) == "other"


@pytest.mark.parametrize(
    ("actions", "expected"), [("MsgPossiblyPersisted", "found"), ("MsgNotPersisted", "other")]
)
def test_a_lost_write_may_explain_the_evidence(tmp_path, actions, expected):
    run = write_run(tmp_path, "client-gave-up(sequence)", gave_up(DESYNC + actions))
    run.verdict["anomalies"] |= {"lost-write": {"forbidden_kinds": []}}

    assert FRESH_SIGNS["librdkafka-4438"].shown_by(run) == expected


def test_the_evidence_may_be_in_the_history_instead_of_a_log(tmp_path):
    run = write_run(tmp_path, "nonmonotonic-poll(reset)", events(("error", UNVALIDATED)))

    assert FRESH_SIGNS["librdkafka-4447"].shown_by(run) == "found"

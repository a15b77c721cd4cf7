"""The sign of each client bug matches that bug, and not its near misses."""

import json

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from tests.bench._client_bugs import CLIENT_BUGS
from tests.bench._client_signs import SIGNS, Run

S = 10**9
START = "12:00:00 relay started\n"


def write_run(path, violation, files, *, offset=7):
    """`violation` is "anomaly(kind)" or empty. A list in `files` is the rows of a table."""
    name, _, kind = violation.rstrip(")").partition("(")
    example = {"topic": "t", "partition": 0, "offset": offset, "time_ns": 50 * S, "kind": kind}
    anomalies = {name: {"forbidden_kinds": [kind]}} if name else {}
    verdict = {"verdict": "INVALID" if name else "VALID", "anomalies": anomalies}
    defaults = {"run.json": '{"cluster": {"security": "ssl"}}', "verdict.json": json.dumps(verdict)}
    defaults["anomalies/1.parquet"] = [example | {"anomaly": name, "detail": {"partitions": "0"}}]
    for file, content in (defaults | files).items():
        (path / file).parent.mkdir(parents=True, exist_ok=True)
        if isinstance(content, str):
            (path / file).write_text(content)
        else:
            pq.write_table(pa.Table.from_pylist(content), path / file)
    return Run(path)


def relay(*lines):
    return {"app/instance-0.log": START + "".join(f"{line}\n" for line in lines)}


def client(*lines, suffix="log"):
    return {f"clients/process-1.{suffix}": "".join(f"{line}\n" for line in lines)}


def moved(at_s, partition=0):
    state = {"topic": "t", "partition": partition, "time_ns": at_s * S}
    return {"timeline.jsonl": json.dumps(state) + "\n"}


def healed(**details):
    return {
        "faults.jsonl": json.dumps({"event": "healed", "evidence": {"details": details}}) + "\n"
    }


def overwritten(*, process, outcome):
    """The final read has value 1 at the offset that value 2 was acknowledged with."""
    return {
        "history/final/9.parquet": [{"value": 1, "partition": 0, "offset": 5}],
        "history/send/1.parquet": [
            {"process": process, "type": outcome, "value": 1, "partition": 0, "offset": None},
            {"process": 1, "type": "ok", "value": 2, "partition": 0, "offset": 5},
        ],
    }


def unsent(*seconds):
    text = "aiokafka.producer.sender Could not send <class 'EndTxnRequest_v0'>: NodeNotReadyError()"
    return client(*(f"2027-01-01 10:00:{second:02},123 {text}" for second in seconds))


def go_stack(head, *functions):
    return relay(head, *(f"{name}(0x1)\n\t/src/file.go:1" for name in functions))


def kafkajs(*messages):
    return relay(*(json.dumps({"level": "ERROR", "message": text}) for text in messages))


def led(*moves_s):
    states = enumerate((0, *moves_s))
    lines = ({"partition": 0, "leader": leader, "time_ns": at_s * S} for leader, at_s in states)
    return {"timeline.jsonl": "".join(f"{json.dumps(line)}\n" for line in lines)}


def stuck(task):
    row = {"anomaly": "client-stuck", "kind": "partition-offline", "process": 200}
    return {"anomalies/1.parquet": [row | {"detail": {"task": task}}]}


def events(*steps):
    rows = [
        {"process": 200, "time_ns": number, "f": f, "detail": detail}
        for number, (f, detail) in enumerate(steps)
    ]
    return {"history/event/1.parquet": rows}


def idle_producer(state, *, idempotence=False):
    stack = go_stack(f"goroutine 9 [{state}]:", "sarama.(*brokerProducer).run")
    return stack | {"run.json": json.dumps({"contract": {"idempotence": idempotence}})}


def python_stack(*frames):
    lines = (f'  File "kafka/{file}", line 1 in {function}' for file, function in frames)
    return "\n".join(("Thread 0x1 (most recent call first):", *lines))


HEARTBEAT = python_stack(("client_async.py", "poll"), ("coordinator/base.py", "_run_once"))
CALLBACK = python_stack(("coordinator/base.py", "_handle_heartbeat_failure"), ("future.py", "f"))
NO_LEADER = ("error", "LEADER_NOT_AVAILABLE: KError: kafka: error while consuming t/1")
SYNCED = "Successfully synced group relay with generation 7"
UNKNOWN_MEMBER = "Heartbeat failed: local member_id was not recognized; resetting and re-joining"
RESET = "%4|OFFSET| t [0]: offset reset (at offset INVALID, broker 1) to offset BEGINNING: "
UNVALIDATED = RESET + "Unable to validate offset and epoch: Local: "
AWAITS = "\tat o.a.k.ConsumerNetworkClient.awaitMetadataUpdate(ConsumerNetworkClient.java:164)"
COMMIT_FAILED = "commit failed: org.apache.kafka.clients.consumer.RetriableCommitFailedException: …"
NIL = "panic: invalid memory address or nil pointer dereference\n[signal SIGSEGV]\n\ngoroutine 9:"
RETRIED = "Retrying batch for copies-2 because of kafka server: Request exceeded the limit"
ROLLED = "producer/txnmanager rolling over epoch due to publish failure on copies/2"
REUSED = "panic: sync: WaitGroup is reused before previous Wait has returned\n\ngoroutine 9:"
LOOP = "kgo.(*source).loopFetch"
MAIN = 'Thread 1 (Thread 0x7f (LWP 26490) "node"):'
ECONNRESET = "[Connection] Connection error: read ECONNRESET"
CRASHED = "[Consumer] Crash: KafkaJSNonRetriableError: "

CASES = {
    "librdkafka-6a17fdd9": (
        "app-missing(skipped)",
        relay("%5|PARTCNT| Topic copies partition count changed from 6 to 0"),
        relay("%5|PARTCNT| Topic events partition count changed from 6 to 0"),
    ),
    "librdkafka-4261": (
        "nonmonotonic-poll(assign)",
        moved(51),
        moved(20),
        moved(51, partition=1),
        moved(51) | client(RESET),
    ),
    "librdkafka-4293": (
        "consume-repeat(committed)",
        client(UNVALIDATED + "SSL error"),
        client(UNVALIDATED + "Unknown partition"),
    ),
    "KAFKA-10793": (
        "group-stuck(stalled)",
        client(AWAITS, "\tat o.a.k.AbstractCoordinator.ensureCoordinatorReady(A.java:254)"),
        client(AWAITS, "\tat o.a.k.Fetcher.fetchOffsetsByTimes(Fetcher.java:1)"),
    ),
    "KAFKA-13388": (
        "client-stuck(poll)",
        healed(kept_silent=3),
        healed(hit_count=3),
        healed(kept_silent=3) | {"run.json": '{"cluster": {"security": null}}'},
    ),
    "KAFKA-13563": (
        "app-stuck(hung)",
        relay(COMMIT_FAILED, START + "commits succeed again"),
        relay(COMMIT_FAILED, "commits succeed again"),
    ),
    "sarama-2322": (
        "app-crash()",
        go_stack(NIL, "sarama.(*partitionProducer).newHighWatermark"),
        go_stack(NIL, "sarama.(*produceSet).wouldOverflow"),
    ),
    "sarama-2378": (
        "app-stuck(hung)",
        relay(RETRIED, ROLLED, START + "send failed: …"),
        relay(RETRIED, ROLLED, "send failed: …"),
        relay(RETRIED, RETRIED),
    ),
    "franz-go-198": (
        "app-stuck(hung)",
        go_stack("goroutine 9 [chan send, 2 minutes]:", "runtime.chansend1", LOOP),
        go_stack("goroutine 8 [chan send]:\nmain.main()\n\ngoroutine 9 [select]:", LOOP),
    ),
    "franz-go-1217": (
        "lost-write(unexplained)",
        overwritten(process=1, outcome="info"),
        overwritten(process=2, outcome="info"),
        overwritten(process=1, outcome="ok"),
    ),
    "kafka-go-786": (
        "app-crash()",
        go_stack(REUSED, "sync.(*WaitGroup).Wait", "kafka-go.(*Generation).close"),
        go_stack(REUSED, "sync.(*WaitGroup).Wait", "kafka-go.(*Reader).Close"),
    ),
    "aiokafka-1134": (
        "unavailable()",
        unsent(*range(0, 25, 4)),
        unsent(*range(0, 15, 4)),
        unsent(0, 4, 30, 34),
    ),
    "kafkajs-943": (
        "app-stuck(hung)",
        kafkajs(ECONNRESET),
        kafkajs(ECONNRESET, "[Runner] Consumer has joined the group"),
        kafkajs("[Connection] Connection error: connect ECONNREFUSED"),
    ),
    "kafkajs-1299": (
        "app-crash()",
        kafkajs(CRASHED + "Connection error: connect ECONNREFUSED"),
        kafkajs(CRASHED + "Connection timeout", "[Consumer] Restarting the consumer in 300ms"),
        kafkajs(CRASHED + "Not authorized to access topics"),
    ),
    "kafkajs-1408": (
        "client-stuck(silent)",
        client(MAIN, "#0 in v8::internal::Heap::Scavenge() ()", "#1 in ?? ()", suffix="stacks"),
        client(MAIN, "#0 in syscall ()", "#1 in uv__io_poll ()", suffix="stacks"),
    ),
    "librdkafka-3575": (
        "app-missing(skipped)",
        relay("%7|DRAIN| Beginning partition drain for PID epoch bump: skipped sequence numbers"),
        relay("%7|DRAIN| Beginning partition drain for PID epoch bump: unknown producer id"),
    ),
    "librdkafka-4425": ("client-stuck(poll)", led(5, 5.5), led(5, 7)),
    "KAFKA-14196": (
        "consume-repeat(committed)",
        events(("subscribe", "auto-polled group")),
        events(("subscribe", "after-processing group")),
    ),
    "sarama-3101": (
        "client-stuck(partition-offline)",
        events(*[NO_LEADER] * 3) | stuck("join"),
        events(*[NO_LEADER] * 2) | stuck("join"),
        events(*[NO_LEADER] * 3) | stuck("poll"),
    ),
    "sarama-3689": (
        "client-stuck(send)",
        idle_producer("select, 2 minutes"),
        idle_producer("select"),
        idle_producer("select, 2 minutes", idempotence=True),
    ),
    "kafka-python-1985": (
        "app-stuck(hung)",
        relay(HEARTBEAT, CALLBACK),
        relay(HEARTBEAT),
        relay(CALLBACK),
    ),
    "aiokafka-727": (
        "app-stuck(hung)",
        relay(*[SYNCED, UNKNOWN_MEMBER] * 5),
        relay(*[SYNCED, UNKNOWN_MEMBER] * 2),
        relay(*[SYNCED, "Heartbeat failed for group relay because it is rebalancing"] * 5),
    ),
    "aiokafka-1151": (
        "client-gave-up(client-side)",
        client('  File "client.py", line 408, in _get_conn', "    assert broker is not None"),
        client('  File "client.py", line 405, in _get_conn', "    raise StaleMetadata"),
    ),
}
"""By bug: its violation, the files of a match, and those of each near miss."""


def test_every_bug_has_a_sign_with_a_test():
    known = {name for name, bug in CLIENT_BUGS.items() if not bug.is_held_out}

    assert known == SIGNS.keys() == {*CASES, "kafka-python-2628"}


@pytest.mark.parametrize("bug", CASES)
def test_a_find_needs_the_violation_and_the_evidence(tmp_path, bug):
    violation, match, *near_misses = CASES[bug]

    def shown(name, violation, files):
        return SIGNS[bug].shown_by(write_run(tmp_path / name, violation, files))

    assert shown("match", violation, match) == "found"
    assert shown("unrelated", "app-phantom()", match) in ("happened", "nothing")
    for number, files in enumerate(near_misses):
        assert shown(str(number), violation, files) == "other"


@pytest.mark.parametrize(
    ("offset", "others", "expected"),
    [(0, {}, "found"), (7, {}, "other"), (0, {"lost-commit": {"forbidden_kinds": []}}, "other")],
)
def test_an_ignored_commit_is_told_from_a_lost_one(tmp_path, offset, others, expected):
    run = write_run(tmp_path, "consume-repeat(committed)", {}, offset=offset)
    run.verdict["anomalies"] |= others

    assert SIGNS["kafka-python-2628"].shown_by(run) == expected


def test_a_stuck_consumer_does_not_show_a_hang_of_a_producer(tmp_path):
    run = write_run(tmp_path, "client-stuck(poll)", CASES["aiokafka-1134"][1])

    assert SIGNS["aiokafka-1134"].shown_by(run) == "happened"

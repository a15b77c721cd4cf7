"""Strimzi's layouts and JSON logs give the same facts as Kafka's default layout."""

import re
from dataclasses import replace
from types import SimpleNamespace

import pytest

from harness.cluster.evidence.logs import shuts_down
from harness.core.kafka.log_layouts import in_default_layout
from harness.journals.run_info import ClusterInfo
from harness.journals.threads import THREADS
from tests.documented import ROOT
from tests.log_layouts import LAYOUTS, converted, unknown
from tests.node_logs import (
    DISK_ERROR,
    FETCHER_DIES,
    GOES_OFFLINE,
    LOAD_FAILS,
    SIGTERM,
    STARTS,
    dumps,
    server_log,
    trace,
)
from tests.unit.event_story import Story
from tests.unit.verifiers.facts.test_broker_logs import BROKER_CLOCK, ORIGIN_NS, read
from verifiers.checks import absences
from verifiers.facts.brokers.exceptions import broker_exceptions
from verifiers.facts.brokers.failures import broker_failures
from verifiers.facts.brokers.log_entries import read_node_logs
from verifiers.facts.invariants.evidence import Evidence
from verifiers.facts.replicas.truncations import read_truncations

LOG = "cluster/broker-1/server.log"
STOPS = "INFO [BrokerServer id=1] shutting down (kafka.server.BrokerServer)"
CAUSE = "\nCaused by: java.io.IOException: bad\n\tat kafka.log.Segment.flush(X:3)"
ENTRIES = (
    (11, STARTS),
    (12, "INFO [UnifiedLog partition=t-0, dir=/d] Truncating to offset 5 (kafka.log.UnifiedLog)"),
    (20.25, FETCHER_DIES + trace("java.lang.NullPointerException")),
    (21, LOAD_FAILS + trace()),
    (22, DISK_ERROR + trace("org.apache.kafka.common.KafkaException: x") + CAUSE),
    (23, GOES_OFFLINE),
    (24, "ERROR Encountered fatal fault: raft IO (org.apache.kafka.TerminatingFaultHandler)"),
    (25, "ERROR Failed (kafka.server.KafkaApis)\njava.lang.IllegalStateException: no stack"),
    (30, STOPS),
    (31, FETCHER_DIES + trace()),
)


def read_as(path, content):
    run, _ = read(path, {1: ()})
    (path / LOG).write_bytes(content)
    return run, read_node_logs(run, BROKER_CLOCK)


@pytest.mark.parametrize("layout", LAYOUTS)
def test_a_layout_gives_the_failures_of_the_default_one(tmp_path, layout):
    content = b"Starting Kafka with configuration:\n" + converted(server_log(*ENTRIES), layout)
    _, logs = read_as(tmp_path / "other", content)
    expected = broker_failures(read(tmp_path / "default", {1: ENTRIES})[1], ORIGIN_NS)

    rows = broker_failures(logs, ORIGIN_NS)

    assert (logs.nodes, logs.unreadable, len(rows)) == ({1}, {}, 4)
    for row, same in zip(rows, expected, strict=True):
        assert row["from_ns"] <= same["from_ns"] <= same["to_ns"] <= row["to_ns"]
        assert row["to_ns"] - row["from_ns"] < 1.1e9
        assert row | {name: same[name] for name in ("from_ns", "to_ns", "said")} == same
    listed_s = [each.first_s for each in broker_exceptions(logs, [], ORIGIN_NS)]
    assert listed_s == pytest.approx([15, 12, 21], abs=1.1)
    assert [cut.at_ms // 1000 for cut in read_truncations(tmp_path / "other" / LOG, 1)] == [12]
    assert shuts_down("".join(in_default_layout(content.decode().splitlines(keepends=True))))


def test_the_invariants_allow_for_times_that_lack_milliseconds(tmp_path):
    events = Story(path=tmp_path).events()
    (tmp_path / LOG).parent.mkdir(parents=True, exist_ok=True)
    (tmp_path / LOG).write_bytes(converted(server_log(*ENTRIES), "strimzi-4"))
    events.truncations = read_truncations(tmp_path / LOG, 1)

    (cut,) = Evidence(events).truncations["t-0"]

    assert cut.after_ns <= 12.01e9 < 12.99e9 <= cut.by_ns


def test_every_reader_of_a_server_log_opens_it_through_the_conversion():
    readers = [
        path
        for path in (ROOT / "verifiers").rglob("*.py")
        if re.search(r"broker_logs import [^=]*\b(?:broker_logs|logged_ms)\b", path.read_text())
    ]
    direct = re.compile(r"\b(?:log|file|path)\.(?:open|read_text|read_bytes)\(")

    assert len(readers) > 10
    assert [path.name for path in readers if direct.search(path.read_text())] == []


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ('{"@timestamp":"1970-01-01T01:00:20.5+0100","level":"warn","message":"m"}', "WARN m (?)"),
        ('{"timeMillis":20500,"level":"INFO","loggerName":"a.B","message":"m"}', "INFO m (a.B)"),
        (
            '{"@timestamp":"1970-01-01T00:00:20.500Z","log":{"level":"INFO","logger":"B"},'
            '"message":"{m}"}',
            "INFO {m} (B)",
        ),
        ("1970-01-01T00:00:20,500 INFO [a] m (x) (a.B) [io-1]", "INFO [a] m (x) (a.B)"),
    ],
)
def test_variants_of_the_layouts(line, expected):
    assert list(in_default_layout([f"{line}\n"])) == [f"[1970-01-01 00:00:20,500] {expected}\n"]


@pytest.mark.parametrize(
    "text",
    [
        '{"level":"INFO","message":"cut sho',
        '{\n  "level" : "INFO",\n',
        '{"level":3,"message":"m","timeMillis":1}\n',
        '{"level":"INFO","message":"m","timeMillis":1e99}\n',
        '{"level":"INFO","message":"m","@timestamp":"noon"}\n',
        '{"level":"INFO","message":"m","timeMillis":1,"thrown":"x"}\n',
        "2026-13-45 00:00:00 INFO  [main] B:1 - m\n",
        "2026-01-01 00:00:00,000 INFO kafka.Kafka a custom pattern\n",
    ],
)
def test_what_cannot_be_read_stays_as_it_is(text):
    assert "".join(in_default_layout(text.splitlines(keepends=True))) == text


def facts_of(path, content, **cluster):
    run, logs = read_as(path, content)
    THREADS.append(path, THREADS.parse(dumps(1)))
    run = replace(run, info=replace(run.info, cluster=ClusterInfo(brokers=1, **cluster)))
    timeline = SimpleNamespace(logs=logs, timeline=SimpleNamespace(clock=BROKER_CLOCK))
    return SimpleNamespace(run=run, timeline=timeline)


@pytest.mark.parametrize("cluster", [{}, {"image": "theirs"}])
@pytest.mark.parametrize("start_script", [b"", server_log((1, SIGTERM))])
def test_an_unknown_layout_is_unreadable_evidence(tmp_path, cluster, start_script):
    facts = facts_of(tmp_path, start_script + unknown(server_log(*ENTRIES)), **cluster)

    for of_frame in (absences.of_broker_logs, absences.of_quorum_states, absences.of_elections):
        absence = of_frame(facts)
        assert absence.why.startswith("the log layout of node 1 is unknown")
        assert (absence.is_unreadable, absence.is_missing) == (bool(cluster), not cluster)


def test_an_empty_log_and_a_log_without_info_lines_are_unreadable_evidence(tmp_path):
    empty = facts_of(tmp_path / "empty", b"", image="theirs")
    quiet = facts_of(tmp_path / "quiet", server_log((20, GOES_OFFLINE)), image="theirs")

    for of_frame in (absences.of_broker_logs, absences.of_quorum_states, absences.of_elections):
        assert of_frame(empty).is_unreadable
        assert of_frame(empty).why == "node 1 logged nothing to the console"
    assert absences.of_broker_logs(quiet) is None
    assert absences.of_quorum_states(quiet).is_unreadable

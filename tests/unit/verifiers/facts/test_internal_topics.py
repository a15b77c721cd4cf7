"""Commits and transactions are evaluated with the settings of their own internal topic."""

import json
from dataclasses import asdict, replace
from types import SimpleNamespace

import pytest

from harness.cluster.kafka_cluster import KafkaCluster
from harness.core.coordinators import OFFSETS_TOPIC, TRANSACTIONS_TOPIC
from harness.core.errors import ClusterBroken, HistoryUnreadable
from harness.core.view import PartitionState
from harness.journals.internal_topics import ReplicationSettings
from harness.journals.timeline import INTERNAL_TIMELINE
from tests.parsed import info_of
from tests.unit.event_story import S, Story
from verifiers.facts.causes.internal_topics import internal_topics
from verifiers.facts.causes.loss_causes import copies_destroyed, loss_causes, taken_notes
from verifiers.facts.causes.windows import cause_windows
from verifiers.facts.situations.clients import group_coordinator_lost
from verifiers.facts.timeline.partition_states import read_timeline
from verifiers.oracle.table import rule
from verifiers.run_folder.folder import read_run
from verifiers.verdict.rulings import circumstances_of

ALL = (1, 2, 3)
LOST_COMMIT = ("lost-commit", "partly-destroyed")


def recorded(topic, *, replication_factor=3, min_isr=1, unclean_election=False):
    settings = {
        "replication_factor": replication_factor,
        "min_isr": min_isr,
        "unclean_election": unclean_election,
    }
    return {"internal_topics": {topic: settings}}


def events_of(story, *, data_unclean=False, **meta):
    events = story.state(0, 1, ALL).events()
    contract = replace(events.run.contract, unclean_election=data_unclean)
    info = info_of({**asdict(events.run.info), "kafka": "4.3.1", **meta})
    events.run = replace(events.run, contract=contract, info=info)
    return events


def ruling(events, anomaly):
    """Return the best ruling that any event of the run can give a violation."""
    at = circumstances_of(
        events.run,
        copies_destroyed=copies_destroyed(events),
        internal_topics=internal_topics(events),
    )
    (events.run.path / "run.json").write_text("{}")
    windows = cause_windows(events, loss_causes(events, ()))
    # Without the leaders of a topic, only its settings decide.
    causes = frozenset(window.cause for window in windows)
    finding = rule(*anomaly, replace(at, causes=causes))
    return "permitted" if finding.permitted else "UNKNOWN" if finding.undecided else "forbidden"


def power_loss(path, topic, isr, *, min_isr=2):
    """Broker 1 loses the end of a partition of `topic`; an ISR of None was not recorded."""
    story = Story(path=path, min_isr=min_isr)
    if isr is not None:
        story.state(0, 1, isr, topic=topic, partition=1)
    return story.fault(20, 21, 1, cut={"1": {f"{topic}-1": {"end_after": 7}}})


@pytest.mark.parametrize(
    ("data_unclean", "offsets", "expected"),
    [
        (True, {}, "forbidden"),
        (False, {"unclean_election": True}, "permitted"),
        (False, {"unclean_election": True, "replication_factor": 1}, "forbidden"),
    ],
)
def test_only_unclean_election_of_the_offsets_topic_excuses_a_lost_commit(
    tmp_path, data_unclean, offsets, expected
):
    meta = recorded(OFFSETS_TOPIC, **offsets)
    story = Story(path=tmp_path).state(0, 1, (1,), topic=OFFSETS_TOPIC)
    story.state(10, 2, (2,), topic=OFFSETS_TOPIC)
    events = events_of(story, data_unclean=data_unclean, **meta)

    assert ruling(events, ("lost-commit", "in-sync")) == expected


@pytest.mark.parametrize("anomaly", [LOST_COMMIT, ("consume-repeat", "partly-destroyed")])
@pytest.mark.parametrize(
    ("isr", "min_isr", "expected"),
    [
        ((1,), 1, "permitted"),
        ((1,), 2, "forbidden"),
        ((1, 2), 1, "forbidden"),
        (None, 1, "UNKNOWN"),
        (None, 2, "forbidden"),
    ],
)
def test_a_power_loss_is_evaluated_with_the_min_isr_of_the_offsets_topic(
    tmp_path, anomaly, isr, min_isr, expected
):
    story = power_loss(tmp_path, OFFSETS_TOPIC, isr)

    assert ruling(events_of(story, **recorded(OFFSETS_TOPIC, min_isr=min_isr)), anomaly) == expected


@pytest.mark.parametrize(
    ("topic", "anomaly"),
    [
        (OFFSETS_TOPIC, ("dirty-read", None)),
        (TRANSACTIONS_TOPIC, ("dirty-read", None)),
        ("orders", LOST_COMMIT),
    ],
)
def test_a_loss_in_one_topic_does_not_excuse_a_loss_in_another(tmp_path, topic, anomaly):
    story = power_loss(tmp_path, topic, (1,), min_isr=1)

    assert ruling(events_of(story, **recorded(TRANSACTIONS_TOPIC)), anomaly) == "forbidden"


@pytest.mark.parametrize(
    "anomaly",
    [
        *((name, "destroyed") for name in ("lost-write", "G1a", "torn-transaction")),
        ("client-gave-up", "destroyed"),
        ("hanging-transaction", "forgotten"),
        ("zombie-commit", None),
        LOST_COMMIT,
    ],
)
@pytest.mark.parametrize(
    ("data_min_isr", "min_isr", "expected"), [(2, 1, "permitted"), (1, 2, "forbidden")]
)
def test_transactions_are_evaluated_with_the_min_isr_of_the_transaction_log(
    tmp_path, anomaly, data_min_isr, min_isr, expected
):
    story = power_loss(tmp_path, TRANSACTIONS_TOPIC, (1,), min_isr=data_min_isr)
    events = events_of(story, **recorded(TRANSACTIONS_TOPIC, min_isr=min_isr))

    assert ruling(events, anomaly) == expected
    all_taken_ns = taken_notes(loss_causes(events, ()))["all_taken_ns"]
    assert all_taken_ns == (20 * S if expected == "permitted" else None)


@pytest.mark.parametrize(
    ("meta", "effective", "expected"),
    [
        ({}, None, "forbidden"),
        ({"kafka": "0.10.2.2"}, None, "permitted"),
        ({"cluster": {"config": {"unclean.leader.election.enable": "true"}}}, None, "permitted"),
        ({"cluster": {"compose": "c.yaml"}}, ["false", "false"], "forbidden"),
        ({"cluster": {"compose": "c.yaml"}}, ["false", "true"], "permitted"),
        ({"cluster": {"compose": "c.yaml"}}, None, "UNKNOWN"),
        ({"cluster": {"bootstrap": "127.0.0.1:9092"}}, ["false"], "UNKNOWN"),
    ],
)
def test_a_folder_without_the_settings_falls_back_on_the_brokers_configuration(
    tmp_path, meta, effective, expected
):
    for broker, unclean in enumerate(effective or (), start=1):
        folder = tmp_path / "cluster" / f"broker-{broker}"
        folder.mkdir(parents=True)
        config = {"unclean.leader.election.enable": unclean}
        (folder / "effective.json").write_text(json.dumps(config))

    assert ruling(events_of(Story(path=tmp_path), **meta), ("lost-commit", "in-sync")) == expected


def test_damaged_settings_are_reported(tmp_path):
    document = {"internal_topics": {OFFSETS_TOPIC: {"min_isr": 1}}}
    (tmp_path / "run.json").write_text(json.dumps(document))

    with pytest.raises(HistoryUnreadable, match=r"run\.json .*internal_topics.__consumer_offsets"):
        read_run(tmp_path)


def test_topic_overrides_win_and_an_undescribed_topic_is_left_out():
    def topic_config(topic):
        if topic == TRANSACTIONS_TOPIC:
            raise ClusterBroken("Topic authorization failed.")
        return {"min.insync.replicas": "2"}

    state = PartitionState(leader=1, isr=(1,), replicas=(1, 2))
    states = {(OFFSETS_TOPIC, 0): state, (TRANSACTIONS_TOPIC, 0): state}
    cluster = SimpleNamespace(
        _source=SimpleNamespace(partitions=lambda: states),
        _settings={1: {"min.insync.replicas": "1", "unclean.leader.election.enable": "true"}},
        admin=SimpleNamespace(topic_config=topic_config),
    )

    assert KafkaCluster.internal_topics(cluster) == {
        OFFSETS_TOPIC: ReplicationSettings(replication_factor=2, min_isr=2, unclean_election=True)
    }


def test_a_lost_group_coordinator_is_found_in_the_zookeeper_timeline(tmp_path):
    story = Story(path=tmp_path, clients=[{"process": 200, "mode": "subscribe"}]).fault(20, 30, 1)
    lines = [
        {
            "topic": OFFSETS_TOPIC,
            "partition": 0,
            "leader": leader,
            "isr": [leader],
            "version": version,
            "time_ns": at_s * S,
            "asked_ns": at_s * S,
            "held_ns": (at_s - 1) * S,
        }
        for at_s, leader, version in ((1, 1, 0), (26, 2, 1), (90, 2, 1))
    ]
    (tmp_path / INTERNAL_TIMELINE.name).write_text(
        "".join(json.dumps(line) + "\n" for line in lines)
    )
    (tmp_path / "run.json").write_text("{}")
    events = replace(story.events(), timeline=read_timeline(tmp_path))

    assert [each.where for each in group_coordinator_lost(events)] == ["__consumer_offsets-0"]

"""A program's run and `doctor` on services that fix, refuse or hide what Kafka permits."""

import math
from dataclasses import replace

import pytest

from harness.cluster.outside_doctor import diagnose, sample_topic
from harness.core.errors import ClusterBroken, UsageError
from harness.run.app.input_gaps import permits_transactions
from tests.clients.mock_service import (
    LikeEventHubs,
    LikeFreeTier,
    LikeRedpanda,
    MockService,
    Topic,
    WithFixedReplication,
)
from tests.clients.outside_runs import join, said, start, topics_of

__all__ = ["join", "said", "start"]


@pytest.mark.parametrize(
    ("kind", "lacking", "retention_s"),
    [
        (MockService, "", math.inf),
        (LikeRedpanda, "", math.inf),
        (LikeEventHubs, "retention.ms=-1, retention.bytes=-1", 86_400),
        (LikeFreeTier, "", 259_200),
        (
            WithFixedReplication,
            "min.insync.replicas=1, unclean.leader.election.enable=false, replication.factor=1",
            math.inf,
        ),
    ],
)
def test_a_program_gets_its_topics_without_any_listing(
    kind, lacking, retention_s, start, join, said
):
    service = start(kind)
    service.topics |= {"orders": Topic(), "rates": Topic()}
    cluster = join(service, readable_topics=("rates",))

    for topic in topics_of(partitions=2):
        cluster.create_topic(topic)
    cluster.await_full_isr(["orders", "invoices"], timeout_s=60)

    assert cluster.admin.topic_names() == ["invoices", "orders", "rates"]
    assert cluster.retention_s == retention_s
    assert [line.partition("lack ")[2] for line in said[2:]] == [f"{lacking}."] * bool(lacking)
    cluster.shut_down()
    assert set(service.topics) == {"orders", "rates"}
    assert not any(service.offsets.values())
    assert service.listings == 0


def test_a_limit_on_partitions_names_the_value_that_works(start, join):
    service = start(LikeFreeTier)

    with pytest.raises(UsageError, match=r"Not in this plan\..*give --topic-partitions 2\.$"):
        join(service).create_topic(topics_of()[0])

    assert service.topics == {}


def test_a_setting_of_the_user_is_never_left_out(start, join):
    service = start()
    service.refusal = lambda _, config: 40 * ("segment.ms" in config)

    with pytest.raises(UsageError, match="--topic-config"):
        join(service).create_topic(topics_of(topic_config=(("segment.ms", "60000"),))[0])


@pytest.mark.parametrize(
    ("imposed", "message"),
    [
        (Topic(2, {"cleanup.policy": "compact"}), "cleanup.policy=compact"),
        (Topic(2, {"retention.bytes": "1000000"}), "retention.bytes=1000000"),
        (Topic(1), "give --topic-partitions 1"),
    ],
)
def test_a_topic_that_could_lose_records_is_refused_and_deleted(imposed, message, start, join):
    service = start()
    service.stored = lambda *_: imposed
    cluster = join(service)

    with pytest.raises(ClusterBroken, match=message):
        cluster.create_topic(topics_of(partitions=2)[0])

    cluster.shut_down()
    assert service.topics == {}


def test_a_run_that_judges_the_cluster_needs_its_settings_but_leaves_no_topic(start, join):
    service = start(LikeRedpanda)
    cluster = join(service, is_prefixed=False)

    with pytest.raises(ClusterBroken, match=r"min\.insync\.replicas"):
        cluster.create_topic(topics_of()[0])

    cluster.shut_down()
    assert (service.topics, service.offsets) == ({}, {})


def test_the_monitor_of_a_judged_cluster_asks_only_for_the_topics_of_the_run(start, join):
    service = start()
    service.topics["others"] = Topic()
    cluster = join(service, is_prefixed=False)
    cluster.create_topic(topics_of(partitions=1)[0])
    before = service.listings

    assert set(cluster.metadata().partitions()) == {("orders", 0)}
    assert service.listings == before


@pytest.mark.parametrize(
    ("kind", "code", "expected"),
    [(MockService, 16, True), (MockService, 35, False), (LikeEventHubs, 0, False)],
)
def test_transactional_inputs_need_a_service_with_transactions(kind, code, expected, start, join):
    service = start(kind)
    service.EndTxn = lambda _: {"ErrorCode": code}
    cluster = join(service)

    assert permits_transactions(cluster.admin, cluster.access, cluster.spec) is expected


def test_the_topic_of_doctor_is_that_of_a_run():
    assert replace(sample_topic(1), name="orders") == topics_of()[0]


@pytest.mark.parametrize(
    ("kind", "missing", "expected"),
    [
        (MockService, [], "Create, Delete, Read, Write, DescribeConfigs for --topic"),
        (LikeRedpanda, [], "reports no rights for --topic"),
        (LikeEventHubs, [], "needs --skip transactional-input"),
        (LikeEventHubs, [], "can be created, without retention.ms=-1"),
        (LikeFreeTier, ["topic"], "give --topic-partitions 2"),
    ],
)
def test_doctor_tries_a_topic_and_leaves_none(kind, missing, expected, start):
    service = start(kind)

    _java, *results = diagnose(service.access, ())

    assert [each.name for each in results if not each.ok] == missing
    assert expected in "\n".join(each.line() for each in results)
    assert (service.topics, service.listings) == ({}, 0)
    assert all(body["validateOnly"] for api, body in service.requests if api == "CreateTopics")


def test_doctor_still_names_rights_that_are_denied(start):
    service = start()
    service.described = lambda name: {"Name": name, "ErrorCode": 29}
    service.refusal = lambda *_: 29

    missing = [each for each in diagnose(service.access, ["rates"]) if not each.ok]

    assert [each.name for each in missing] == ["ACL", "ACL"]
    assert "--operation Create --operation Delete" in missing[0].remedy
    assert missing[1].detail == "Read for --topic rates"


def test_doctor_finds_a_missing_create_where_no_rights_are_reported(start):
    service = start(LikeRedpanda)
    service.refusal = lambda *_: 29

    (missing,) = (each for each in diagnose(service.access, ()) if not each.ok)

    assert missing.remedy.endswith("prefixed --operation Create")

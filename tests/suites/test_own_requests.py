"""Real brokers accept the requests that the harness sends on its own connections."""

import threading
from collections import Counter
from contextlib import closing, suppress
from random import Random

import pytest

from harness.cluster.protocol.consumer_groups import consumer_membership
from harness.cluster.protocol.coordinator_socket import GROUP, coordinator_socket
from harness.cluster.protocol.empty_transaction import commit_empty_transaction
from harness.cluster.protocol.log_offsets import EARLIEST, LATEST, LogOffsets
from harness.cluster.protocol.producer_epochs import raise_epoch
from harness.cluster.protocol.quorum import describe_quorum
from harness.cluster.protocol.share_groups import describe_share_group
from harness.cluster.protocol.tenant import Tenant
from harness.core.changes import Change
from harness.core.cluster import TopicSpec
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken
from harness.core.wait import wait_until
from kafka_chaos import launch

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

TOPIC = "requested"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    spec = ClusterSpec(security="sasl_ssl", features=(("kraft.version", 1),))
    with launch(spec, folder=tmp_path_factory.mktemp("cluster")) as started:
        started.create_topic(
            TopicSpec(name=TOPIC, partitions=1, replication_factor=3, assignment=((1, 2, 3),))
        )
        started.await_full_isr([TOPIC], timeout_s=60)
        yield started


@pytest.fixture
def route(cluster):
    addresses = list(cluster.admin.addresses().values())
    return {"addresses": addresses, "security": cluster.access.security()}


def eventually(attempt):
    def has_succeeded():
        with suppress(ClusterBroken, OSError):
            return attempt() is not False
        return False

    wait_until(has_succeeded, timeout_s=40, what="the request to succeed")


def test_a_marker_is_written_listed_and_deleted(cluster, route):
    offsets = LogOffsets(cluster.admin.addresses()[1], route["security"], TOPIC)

    assert commit_empty_transaction([TOPIC], 1, **route)
    eventually(lambda: offsets.listed(LATEST, 1, leaders_only=True, timeout_s=5) == {0: 1})
    assert offsets.delete_before(0, 1, timeout_s=5) == 0
    assert offsets.listed(EARLIEST, 1, leaders_only=False, timeout_s=5) == {0: 1}
    raise_epoch("restarting", 3, **route, stop=threading.Event())


def test_every_kind_of_request_of_the_tenant_succeeds(cluster, route):
    succeeded = Counter()
    tenant = Tenant(
        name="tenant",
        **route,
        random=Random(0),
        partitions=[(TOPIC, 0)],
        kafka=cluster.spec.kafka,
        has_share_groups=True,
    )

    def has_all():
        succeeded.update(tenant.act(for_s=5, pause_s=0.05))
        return set(succeeded) == {
            "AddOffsetsToTxn",
            "ConsumerGroupHeartbeat",
            "DeleteGroups",
            "DescribeGroups",
            "EndTxn",
            "InitProducerId",
            "JoinGroup",
            "LeaveGroup",
            "ListGroups",
            "OffsetCommit",
            "OffsetDelete",
            "OffsetFetch",
            "ShareGroupHeartbeat",
            "SyncGroup",
            "TxnOffsetCommit",
        }

    eventually(has_all)


def test_the_members_of_both_new_kinds_of_groups_are_described(route):
    member = {"MemberId": "member", "SubscribedTopicNames": [TOPIC]}

    def join(api, group, **fields):
        with closing(coordinator_socket(group, GROUP, **route, timeout_s=5)) as coordinator:
            coordinator.send(api, 1, GroupId=group, **member, **fields)

    def is_consumer_described():
        join("ConsumerGroupHeartbeat", "consumers", RebalanceTimeoutMs=9000, TopicPartitions=[])
        described = consumer_membership(*route.values(), "consumers")
        return bool(described) and described.members == {"member": {(TOPIC, 0)}}

    def is_share_described():
        join("ShareGroupHeartbeat", "sharers")
        return any(
            described.members == {"kafka-chaos": [0]}
            for each in route["addresses"]
            if (described := describe_share_group(each, route["security"], "sharers", timeout_s=5))
        )

    eventually(is_consumer_described)
    eventually(is_share_described)


def test_a_leader_is_moved_through_one_broker(cluster):
    with closing(cluster.operations.leader_mover(3)) as mover:
        mover.apply([Change(kind="replicas", topic=TOPIC, partition=0, value=(2, 1, 3))])
        eventually(lambda: mover.apply([Change(kind="leader", topic=TOPIC, partition=0, value=2)]))
        eventually(lambda: mover.partitions()[TOPIC, 0].leader == 2)


def test_a_voter_is_removed_and_added(cluster, route):
    leader = describe_quorum(*route.values()).leader
    voter = next(each for each in cluster.operations.voters() if each.node_id != leader)

    for address, voters in ((None, 2), (voter.address, 3)):
        change = Change(kind="voter", broker=voter.node_id, name=voter.directory_id, value=address)
        eventually(lambda change=change: cluster.operations.apply([change]))
        assert len(describe_quorum(*route.values()).log_ends) == voters

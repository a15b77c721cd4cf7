"""Each operation on a real cluster under load, and what it leaves when the harness is killed."""

from collections.abc import Iterator
from dataclasses import asdict
from itertools import count

import pytest

from faults.broker_stop import BrokerStop
from faults.operations.add_partitions import AddPartitions
from faults.operations.broker_replace import BrokerReplace
from faults.operations.config_change import ConfigChange
from faults.operations.leader_election import LeaderElection
from faults.operations.reassign import Reassign
from harness.cluster.docker.docker_cluster import DockerCluster
from harness.cluster.outside_cluster import connect
from harness.cluster.protocol.change_admin import ChangeAdmin
from harness.core.changes import Change
from harness.core.cluster import Broker, Lease, TopicSpec
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, UsageError
from harness.core.wait import wait_until
from kafka_chaos import Chaos, launch
from tests.suites.operating import await_holders, harness_to_kill, holders, load, overrides
from tests.suites.witnesses import READY, java_states

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

_NUMBERS = count()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory) -> Iterator[DockerCluster]:
    # Both admin clients, and the guard process, must use the cluster's security settings.
    spec = ClusterSpec(brokers=4, spare_brokers=2, security="sasl_ssl")
    with launch(spec, folder=tmp_path_factory.mktemp("cluster")) as started:
        yield started


@pytest.fixture
def topic(cluster, monkeypatch) -> Iterator[str]:
    """A topic under load, with one partition on brokers 1, 2 and 3."""
    name = f"operated-{next(_NUMBERS)}"
    spec = TopicSpec(name=name, partitions=1, replication_factor=3, assignment=((1, 2, 3),))
    cluster.create_topic(spec)
    cluster.await_full_isr([name], timeout_s=60)
    monkeypatch.setattr(cluster.operations, "topics", lambda: (name,))
    with load(cluster, name):
        yield name


@pytest.fixture
def leader(cluster) -> Broker:
    return cluster.brokers[0]


def await_state(cluster, topic, **expected) -> None:
    def matches() -> bool:
        state = cluster.admin.partitions(topic).get((topic, 0))
        seen = {**asdict(state), "isr": set(state.isr)} if state else {}
        return expected.items() <= seen.items()

    wait_until(matches, timeout_s=60, what=f"{topic}-0 to have {expected}")


def test_reassign_moves_a_replica_and_its_data(cluster, topic, leader):
    with Chaos(cluster, 1)(Reassign(), leader):
        pass

    await_state(cluster, topic, replicas=(4, 2, 3), isr={2, 3, 4})
    await_holders(cluster, topic, {2, 3, 4})


def test_a_throttled_reassign_stays_in_progress_until_its_hold_ends(cluster, topic, leader):
    before = overrides(cluster, topic)

    with Chaos(cluster, 1)(Reassign(throttle_kib=1), leader):
        assert "4 follower.replication.throttled.rate" in overrides(cluster, topic)
        assert holders(cluster, topic) == {1, 2, 3, 4}
        assert cluster.operations.reassigning() == {(topic, 0)}

    await_state(cluster, topic, replicas=(4, 2, 3), isr={2, 3, 4})
    wait_until(lambda: overrides(cluster, topic) == before, timeout_s=30, what="no throttle")


def test_a_cancelled_reassign_leaves_the_replicas_where_they_were(cluster, topic, leader):
    with Chaos(cluster, 1)(Reassign(how="cancel"), leader):
        await_holders(cluster, topic, {1, 2, 3, 4})

    await_holders(cluster, topic, {1, 2, 3})
    await_state(cluster, topic, leader=1, isr={1, 2, 3})


def test_an_added_replica_joins_the_isr_and_is_removed_again(cluster, topic, leader):
    with Chaos(cluster, 1)(Reassign(how="add"), leader):
        await_state(cluster, topic, isr={1, 2, 3, 4})

    await_holders(cluster, topic, {1, 2, 3})


def test_an_election_moves_leadership_and_no_data(cluster, topic, leader):
    chaos = Chaos(cluster, 1)

    with chaos(LeaderElection(), leader):
        elected = chaos.evidence[0].details["leaders"][f"{topic}-0"]
        await_state(cluster, topic, leader=elected, isr={1, 2, 3})

    assert elected in (2, 3)
    assert holders(cluster, topic) == {1, 2, 3}


def test_added_partitions_get_their_replicas(cluster, topic, leader):
    with Chaos(cluster, 1)(AddPartitions(count=2), leader):
        wait_until(lambda: len(holders(cluster, topic, 2)) == 3, timeout_s=30, what="replicas")


@pytest.mark.parametrize("name", ["segment.ms", "num.replica.fetchers"])
def test_a_setting_is_changed_for_the_hold(cluster, topic, leader, name):
    before = overrides(cluster, topic)
    key = f"{topic if name == 'segment.ms' else 1} {name}"

    with Chaos(cluster, 1)(ConfigChange(name), leader):
        wait_until(lambda: key in overrides(cluster, topic), timeout_s=30, what="the setting")

    wait_until(lambda: overrides(cluster, topic) == before, timeout_s=30, what="the old settings")


@pytest.mark.parametrize(
    "fault", [Reassign(throttle_kib=1), Reassign(how="add")], ids=["throttled", "add"]
)
def test_a_killed_harness_leaves_no_throttle_and_no_reassignment(
    cluster, topic, leader, fault, tmp_path
):
    before = overrides(cluster, topic)

    with harness_to_kill(cluster, fault, leader, topic, tmp_path):
        await_holders(cluster, topic, {1, 2, 3, 4})

    await_holders(cluster, topic, {1, 2, 3})
    await_state(cluster, topic, replicas=(1, 2, 3), isr={1, 2, 3})
    wait_until(lambda: overrides(cluster, topic) == before, timeout_s=60, what="no throttle")
    assert cluster.operations.reassigning() == set()


def test_a_broker_that_was_down_at_the_last_refresh_can_be_configured(cluster):
    admin, broker = ChangeAdmin(cluster.access), cluster.brokers[3]
    leased = cluster.leased(Lease(fault_id="down", hold_s=0, limit_s=120))
    change = Change(kind="broker_config", broker=broker.node_id, name="num.io.threads", value=None)
    BrokerStop().inject(leased, [broker])
    wait_until(lambda: admin.broker_ids() == {1, 2, 3}, timeout_s=60, what="broker 4 to leave")
    BrokerStop().heal(leased, [broker])
    wait_until(lambda: 4 in cluster.admin.broker_ids(), timeout_s=60, what="broker 4 to return")

    admin.apply([change])

    assert 4 in admin.broker_ids()


def test_a_killed_harness_leaves_no_changed_setting(cluster, topic, leader, tmp_path):
    before = overrides(cluster, topic)

    with harness_to_kill(cluster, ConfigChange("num.io.threads"), leader, topic, tmp_path):
        wait_until(lambda: overrides(cluster, topic) != before, timeout_s=60, what="the setting")

    wait_until(lambda: overrides(cluster, topic) == before, timeout_s=60, what="the old settings")


def test_a_killed_harness_leaves_completed_operations_in_place(cluster, topic, leader, tmp_path):
    for fault, kind in ((LeaderElection(), "leader"), (AddPartitions(), "partitions")):
        with harness_to_kill(cluster, fault, leader, topic, tmp_path):
            wait_until(lambda: (tmp_path / "begun").exists(), timeout_s=60, what=f"the new {kind}")
        (tmp_path / "begun").unlink()

    cluster.await_full_isr([topic], timeout_s=60)
    states = cluster.admin.partitions(topic)
    assert len(states) == 2
    assert states[topic, 0].leader == states[topic, 0].replicas[0] != 1


def test_with_bootstrap_only_the_topic_of_the_run_is_changed(cluster, topic, tmp_path):
    spec = ClusterSpec(
        kafka="unknown", bootstrap=cluster.bootstrap, client_config=cluster.access.properties
    )
    outside = connect(spec, folder=tmp_path, say=print)
    outside.create_topic(TopicSpec(name="of-the-run", partitions=2, replication_factor=3))
    outside.await_full_isr(["of-the-run"], timeout_s=60)
    before = cluster.admin.partitions(topic), overrides(cluster, topic)
    chaos = Chaos(outside, 1)

    for fault in (Reassign(), LeaderElection(), AddPartitions(), ConfigChange()):
        with chaos(fault, outside.brokers[0]):
            pass
    for foreign in (
        Change(kind="partitions", topic=topic, value=(2,)),
        Change(kind="broker_config", broker=1, name="num.io.threads", value="6"),
    ):
        with pytest.raises(UsageError, match="the run did not create it"):
            outside.operations.apply([foreign])
    outside.shut_down()

    assert (cluster.admin.partitions(topic), overrides(cluster, topic)) == before


# The last two tests change the cluster's brokers.


def test_a_new_broker_takes_over_every_replica_of_the_old_one(cluster, topic):
    old = cluster.brokers[-1]

    with Chaos(cluster, 1)(BrokerReplace(), old):
        pass

    assert [broker.node_id for broker in cluster.brokers] == [1, 2, 3, 5]
    assert java_states(old.container) == []
    assert holders(cluster, READY) >= {1, 2, 3, 5}
    cluster.await_full_isr([READY, topic], timeout_s=60)
    assert not any(4 in state.replicas for state in cluster.admin.partitions().values())
    # Kafka accepts a fenced broker as a replica, but not one that is unregistered.
    with pytest.raises(ClusterBroken, match="Error 39"):  # INVALID_REPLICA_ASSIGNMENT
        cluster.operations.apply([Change(kind="replicas", topic=topic, partition=0, value=(1, 4))])


def test_a_killed_harness_leaves_either_the_old_broker_or_the_new_one(cluster, topic, tmp_path):
    old, new = cluster.brokers[-1], cluster.spares[0]

    with harness_to_kill(cluster, BrokerReplace(), old, topic, tmp_path):
        wait_until(lambda: new.node_id in holders(cluster, READY), timeout_s=180, what="the move")

    def is_settled() -> bool:
        running = {1, 2, 3, *(b.node_id for b in (old, new) if java_states(b.container))}
        states = cluster.admin.partitions().values()
        used = {node for state in states for node in state.replicas}
        return len(running) == 4 and used == running == cluster.registered()

    wait_until(is_settled, timeout_s=180, what="four brokers that hold all replicas")
    assert cluster.operations.reassigning() == set()

"""A fault begins only if it is known to leave other people's topics and volumes alone."""

import shutil

import pytest

from faults.broker_kill import BrokerKill
from faults.pods.strimzi import StrimziRoll
from faults.pods.volume_loss import VolumeLoss
from harness.cluster.gateway import OwnNames
from harness.core.errors import ClusterBroken, UsageError
from harness.core.fault import FAULTS, fault_traits, lacking_capability
from harness.run.injector import why_unsafe
from tests.unit.fake_kubernetes import EVERYWHERE, Cluster

pytestmark = pytest.mark.usefixtures("instant_time")
OF_OWN_TOPICS = {
    "add_partitions",
    "age_coordinators",
    "config_change",
    "leader_election",
    "reassign",
    "topic_recreate",
}
"""The operations that stop no node."""


def refusals(cluster):
    """Return the guard's result for each registered fault that can hit this cluster."""
    faults = {
        name: kind()
        for name, kind in FAULTS.items()
        if FAULTS.is_built_in(kind) and name != "own_command"
    }
    return {
        name: why_unsafe(cluster, fault, cluster.brokers[:1], ())
        for name, fault in faults.items()
        if not (lacking_capability(fault, cluster.spec) or fault_traits(fault).hits_app)
    }


def permitted(cluster):
    return {name for name, reason in refusals(cluster).items() if not reason}


def test_every_fault_is_permitted_without_other_topics(tmp_path):
    cluster = Cluster(tmp_path, hidden={"__consumer_offsets": EVERYWHERE})
    for name in ("lost+found", f"old-0.{'a' * 32}-delete", f"old-1.{'a' * 32}-stray"):
        (tmp_path / "0" / name).mkdir()

    assert permitted(cluster) == refusals(cluster).keys() >= {"volume_loss", "strimzi_roll"}


def test_no_fault_is_permitted_beside_a_hidden_topic(tmp_path):
    cluster = Cluster(tmp_path, hidden={"payments": (2,)})

    assert permitted(cluster) == set()
    with pytest.raises(UsageError, match=r"does not show to the run's user \(1\)") as error:
        cluster.other_topics()
    assert "payments" not in str(error.value)


def test_a_topic_with_the_prefix_of_the_run_is_not_another_topic(tmp_path):
    cluster = Cluster(tmp_path, {"run-orders": (0,), "orders": EVERYWHERE})
    cluster._names = OwnNames(prefix="run-")

    assert cluster.other_topics() == {"orders"}


def test_no_fault_is_permitted_if_a_disk_cannot_be_read(tmp_path):
    cluster = Cluster(tmp_path)
    shutil.rmtree(tmp_path / "2")

    assert permitted(cluster) == set()


def test_no_fault_or_operation_may_stop_the_only_replica_of_another_topic(tmp_path):
    assert permitted(Cluster(tmp_path, {"payments": (0,)})) == OF_OWN_TOPICS


def test_a_replicated_topic_bears_all_but_the_loss_of_a_volume(tmp_path):
    cluster = Cluster(tmp_path, {"payments": EVERYWHERE})

    assert refusals(cluster).keys() - permitted(cluster) == {"volume_loss"}


def test_a_roll_is_checked_for_the_nodes_that_are_not_its_victims(tmp_path):
    cluster = Cluster(tmp_path, {"payments": (2,)})

    assert "accept no writes" in why_unsafe(cluster, StrimziRoll(), cluster.brokers[:1], ())


def test_an_overlapping_fault_looks_for_new_topics_if_it_destroys_data(tmp_path):
    cluster = Cluster(tmp_path)
    (tmp_path / "0/payments-0").mkdir()
    shutil.rmtree(tmp_path / "2")

    assert why_unsafe(cluster, BrokerKill(), cluster.brokers[:1], {2}) == ""
    assert "does not show" in why_unsafe(cluster, VolumeLoss(), cluster.brokers[:1], {2})


def test_an_upgrade_needs_a_metadata_version_that_is_set(tmp_path):
    cluster = Cluster(tmp_path)
    kafka = cluster.api.resource["spec"]["kafka"] = {"version": "4.3.1"}
    with pytest.raises(ClusterBroken, match="rules out a downgrade"):
        cluster.pods.operator.upgrade("4.4.0")
    assert cluster.api.changes == []

    kafka["metadataVersion"] = "4.3"
    cluster.pods.operator.upgrade("4.4.0")

    assert cluster.api.changes == [("", {"spec": {"kafka": {"version": "4.4.0"}}})]

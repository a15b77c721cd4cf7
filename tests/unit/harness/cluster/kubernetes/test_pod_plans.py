"""What a run on Kubernetes accepts and plans, before it changes anything."""

import pytest
import yaml

from harness.cluster.kubernetes.discovery import claim_of, jars_of_kafka, properties_of
from harness.cluster.kubernetes.rights import manifest
from harness.core.errors import UsageError
from harness.core.fault import describe
from harness.core.schedule import scheduled_faults
from tests.scenarios import scenario_of
from tests.unit.fake_pods import FLAGS, discovered


def faults_of(flags):
    return {describe(each)["name"] for each in scheduled_faults(scenario_of(flags).schedule)}


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ({"kubernetes": "kafka/main"}, "needs --context NAME"),
        ({**FLAGS, "kubernetes": "main"}, "is not NAMESPACE/NAME"),
        ({**FLAGS, "kubernetes": "kafka/../secrets"}, "is not NAMESPACE/NAME"),
        ({**FLAGS, "bootstrap": "localhost:9092"}, "--bootstrap"),
        ({"context": "staging"}, "need --kubernetes"),
        ({"faults": "pod_delete"}, "pod_delete needs --kubernetes"),
        ({**FLAGS, "faults": "partition"}, "give --agent-image"),
        ({**FLAGS, "faults": "strimzi_roll"}, "a Kafka that Strimzi manages"),
        ({**FLAGS, "faults": "disk_full", "agent_image": "a"}, "not available on Kubernetes"),
        ({**FLAGS, "brokers": 5}, "--brokers"),
    ],
)
def test_what_cannot_work_is_rejected(flags, message, monkeypatch):
    discovered(monkeypatch)

    with pytest.raises(UsageError, match=message):
        scenario_of(flags)


def test_the_default_mix_has_the_faults_that_the_rights_allow(monkeypatch):
    unprivileged = {"broker_kill", "broker_pause", "pod_delete", "pod_evict"}

    assert faults_of(discovered(monkeypatch)) == unprivileged
    assert faults_of({**FLAGS, "agent_image": "a"}) >= unprivileged | {"partition", "gc_pause"}
    assert faults_of(discovered(monkeypatch, is_init=True)) == {"pod_delete", "pod_evict"}


def test_the_cluster_and_the_contract_are_read_from_the_pods(monkeypatch):
    scenario = scenario_of(discovered(monkeypatch, **{"min.insync.replicas": "1"}))

    assert (scenario.cluster.kafka, scenario.cluster.voter_ids) == ("4.3.1", (0, 1, 2))
    assert scenario.contract.min_isr == 1


def test_no_secret_of_a_node_is_kept():
    text = "node.id=1\nssl.keystore.password=hunter2\nlog.dirs=/a\n"
    words = ["--override", "log.dirs=/b", "--override=node.id=2", "--override", "sasl.x=hunter2"]

    assert properties_of(text, words) == {"node.id": "2", "log.dirs": "/b"}
    assert jars_of_kafka("-Dpassword=hunter2 /l/kafka-clients-4.3.1.jar") == (
        "kafka-clients-4.3.1.jar"
    )


@pytest.mark.parametrize(
    ("folder", "claim"), [("/data/logs", "data-0"), ("/data/tmp/logs", None), ("/database", None)]
)
def test_a_log_is_persistent_only_if_its_innermost_mount_is_a_claim(folder, claim):
    volumes = [{"name": "a", "persistentVolumeClaim": {"claimName": "data-0"}}, {"name": "b"}]
    mounts = [{"name": "a", "mountPath": "/data"}, {"name": "b", "mountPath": "/data/tmp"}]

    assert claim_of(folder, {"spec": {"volumes": volumes}}, {"volumeMounts": mounts}) == claim


def test_the_role_without_agents_stays_in_the_clusters_namespace():
    account, role, binding = yaml.safe_load_all(manifest("kafka/main", None))
    secrets = [rule for rule in role["rules"] if rule["resources"] == ["secrets"]]

    assert {each["metadata"]["namespace"] for each in (account, role, binding)} == {"kafka"}
    assert {name for rule in secrets for name in rule["resourceNames"]} == {
        "kafka-chaos",
        "main-cluster-ca-cert",
    }

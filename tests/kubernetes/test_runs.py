"""Runs on three brokers with volumes, which must leave nothing behind."""

import json
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
import yaml

from harness.core.deployment.pods import CONSENT_LABEL
from tests.kubernetes import clusters
from tests.kubernetes.checks import administer, await_event, files_with, leftovers, scenario
from tests.kubernetes.system import CHECKOUT

LEADER = "leader_of"


def confirmed(verdict):
    return [fault["name"] for fault in verdict["faults"] if fault["proven"]]


def test_doctor_names_each_right_that_is_missing(user):
    assert user.command("doctor", *user.cluster).returncode == 0
    role = f"kafka-chaos-{user.namespace}-kafka"
    rules = json.loads(user.kubectl("get", "role", role, "--output=json"))["rules"]
    kept = [rule for rule in rules if rule["resources"][0] not in ("pods/log", "pods/eviction")]
    user.kubectl("patch", "role", role, "--type=merge", "--patch", json.dumps({"rules": kept}))

    done = user.command("doctor", *user.cluster, "--json")

    missing = [check["detail"] for check in json.loads(done.stdout) if not check["ok"]]
    place = f"in namespace {user.namespace}"
    assert missing == [f"get pods/log {place}", f"create pods/eviction {place}"]
    assert done.returncode == 4


def test_a_cluster_without_the_label_is_refused(user):
    user.kubectl("label", "statefulset", "kafka", f"{CONSENT_LABEL}-")
    try:
        done, _ = user.run()
    finally:
        user.kubectl("label", "statefulset", "kafka", f"{CONSENT_LABEL}=true")

    assert done.returncode == 2
    assert f"statefulset kafka {CONSENT_LABEL}=true" in done.stderr
    assert not user.store.exists()


def test_every_fault_without_privileges_is_valid_from_outside(user, tmp_path):
    faults = ["pod_delete", "pod_evict", "broker_kill", "broker_pause", "volume_loss"]
    steps = [(name, LEADER, 8 if name == "broker_pause" else 1) for name in faults]

    # The third broker can take 20 s to follow a new leader, while the ISR is below its minimum.
    done, verdict = user.run(scenario(tmp_path, *steps), "--available-within", "45s")

    assert (verdict["verdict"], confirmed(verdict)) == ("VALID", faults)
    assert "through a port forward" in done.stderr
    assert verdict["liveness"]["verdict"] == "VALID"
    assert verdict["liveness"]["outages"]["4"][0]["gap_s"] > 5
    assert {"corrupt-batch", "deadlock"} == verdict["not_checked"].keys()
    assert verdict["checkers"]["dead-thread"] != "not checked"
    assert verdict["checkers"]["deadlock"] == "left out"
    logs = "".join(log.read_text() for log in user.folder.glob("cluster/*/server.log"))
    # Only a pod that is gone has logged this.
    assert logs.count("Terminating process due to signal SIGTERM") == 3
    assert leftovers(user) == []


def test_every_fault_of_the_agents_is_valid_from_inside(user, agent_image, tmp_path):
    faults = ["partition", "latency", "gc_pause", "broker_kill", "node_drain"]
    steps = [(name, LEADER, 9 if name == "broker_kill" else 7) for name in faults]
    plan = scenario(tmp_path, *steps, workload="transactional")

    done, verdict = user.run(plan, "--agent-image", agent_image, place="inside")

    assert (verdict["verdict"], confirmed(verdict)) == ("VALID", faults)
    assert "through the listener CLIENT" in done.stderr
    assert verdict["not_checked"] == {}
    kill = verdict["faults"][3]
    (process,) = kill["evidence"]["heal"]["details"]["process"].values()
    origin_ns = json.loads((user.folder / "run.json").read_text())["origin_ns"]
    assert (process["started_ns"] - origin_ns) / 1e9 > kill["injected_at_s"] + 9
    assert leftovers(user) == []
    assert "kafka-chaos" not in user.kubectl("exec", "kafka-0", "--", "ls", "/tmp")  # noqa: S108


@pytest.fixture
def tenant(user):
    """Another team's topic, with a record, a transaction, a setting, an ACL and a password."""
    administer(
        user,
        """
topic = NewTopic("planted-topic", 3, 3, config={"retention.ms": "58215821", "min.insync.replicas": "2"})
admin.create_topics([topic])["planted-topic"].result()
acl = AclBinding(ResourceType.TOPIC, "planted-resource", ResourcePatternType.LITERAL, "User:planted-user",
                 "*", AclOperation.READ, AclPermissionType.ALLOW)
admin.create_acls([acl])[acl].result()
secret = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4096)
change = UserScramCredentialUpsertion("planted-login", secret, b"secret", b"planted-salt")
admin.alter_user_scram_credentials([change])["planted-login"].result()
producer = Producer({**config, "transactional.id": "planted-transaction"})
producer.init_transactions(); producer.begin_transaction()
producer.produce("planted-topic", b"planted-record"); producer.commit_transaction()
""",  # noqa: E501
    )
    yield
    administer(user, 'admin.delete_topics(["planted-topic"])["planted-topic"].result()')


@pytest.mark.usefixtures("tenant")
def test_other_topics_need_a_flag_are_protected_and_stay_out_of_the_run_folder(user, tmp_path):
    refused, _ = user.run()
    assert refused.returncode == 2
    assert "has other topics (1)" in refused.stderr
    steps = [("pod_delete", LEADER, 1), ("volume_loss", LEADER, 1), ("broker_pause", "majority", 1)]

    _, verdict = user.run(scenario(tmp_path, *steps), "--allow-other-topics")

    assert confirmed(verdict) == ["pod_delete"]
    assert [fault["error"] for fault in verdict["faults"][1:]] == [
        "The cluster has other topics, so none of its volumes may be destroyed.",
        "The cluster has other topics, and the KRaft quorum would lose its majority.",
    ]
    assert {reason["code"] for reason in verdict["reason_details"]} == {"fault-failed"}
    assert files_with(user.store, "planted", "58215821", "User:tester") == set()
    assert leftovers(user) == ["topic planted-topic"]


@pytest.mark.usefixtures("tenant")
def test_a_topic_that_acls_hide_refuses_the_run_even_with_the_flag(user, tmp_path):
    administer(
        user,
        """
grants = [(ResourceType.TOPIC, "kafka-chaos", ResourcePatternType.PREFIXED),
          (ResourceType.BROKER, "kafka-cluster", ResourcePatternType.LITERAL)]
acls = [AclBinding(*each, "User:limited", "*", AclOperation.ALL, AclPermissionType.ALLOW) for each in grants]
for created in admin.create_acls(acls).values():
    created.result()
""",  # noqa: E501
    )
    (config := tmp_path / "limited.properties").write_text(
        clusters.CLIENT.replace("tester", "limited")
    )
    plan = scenario(tmp_path, ("volume_loss", LEADER, 1))
    claims = user.kubectl("get", "pvc", "--output=jsonpath={..uid}")

    for flags in ((), ("--allow-other-topics",)):
        done, _ = user.run(plan, "--client-config", config, *flags)

        assert done.returncode == 2
        assert "topics that Kafka does not show to the run's user" in done.stderr
    assert user.kubectl("get", "pvc", "--output=jsonpath={..uid}") == claims
    assert files_with(user.store, "planted") == set()
    assert leftovers(user) == ["topic planted-topic"]


def test_a_pod_that_someone_else_deletes_is_no_finding(user, tmp_path):
    plan = scenario(tmp_path, ("broker_pause", "id(0)", 8), duration="40s")
    with ThreadPoolExecutor(1) as executor:
        run = executor.submit(user.run, plan)
        await_event(user, "healed")
        user.kubectl("delete", "pod", "kafka-1", "--wait=false")
        _, verdict = run.result()

    assert verdict["verdict"] == "UNKNOWN"
    assert verdict["anomalies"]["broker-ended"]["kinds"] == {"deleted": 1}
    assert leftovers(user) == []


@pytest.fixture
def without_credentials(user):
    """The run then chooses the plaintext listener, which the examples need."""
    user.kubectl("delete", "secret", "kafka-chaos")
    yield
    clusters.apply(user.nodes, clusters.combined(user.namespace, "")[:2])


@pytest.mark.parametrize("has_bug", [True, False], ids=["auto_commit", "correct"])
def test_a_program_gets_the_whole_checklist_without_agents(user, has_bug):
    program = f"{sys.executable} {CHECKOUT}/examples/billing/billing.py"
    topics = ("--app-input", "orders", "--app-output", "invoices")

    _, verdict = user.run("--app", program + " --auto-commit" * has_bug, *topics)

    states = {case["state"] for case in verdict["app"]["cases"]}
    assert states - {"not applicable"} == {"passed", *["failed"] * has_bug}
    assert verdict["verdict"] == ("INVALID" if has_bug else "VALID")
    assert leftovers(user) == []


@pytest.mark.usefixtures("without_credentials")
def test_the_example_of_the_pytest_fixtures_passes(user, agent_image):
    done = user.python(
        "-m",
        "pytest",
        CHECKOUT / "examples/test_orders_survive.py",
        "-p",
        "no:cacheprovider",
        f"--chaos-kubernetes={user.target}",
        "--chaos-context=test",
        f"--chaos-agent-image={agent_image}",
        f"--chaos-store={user.store}",
    )

    assert done.returncode == 0, done.stdout
    assert leftovers(user) == []


def test_the_cron_job_runs_a_night_and_keeps_its_reports(user, harness_image):
    text = (CHECKOUT / "examples/kubernetes/cronjob.yaml").read_text()
    for old, new in {
        "namespace: kafka": f"namespace: {user.namespace}",
        "kafka/my-cluster": user.target,
        "REGISTRY/kafka-chaos": harness_image,
        "2h": "4m",
        "duration: 5m": "duration: 20s",
    }.items():
        text = text.replace(old, new)
    *others, cron_job = yaml.safe_load_all(text)
    pod = cron_job["spec"]["jobTemplate"]["spec"]["template"]["spec"]
    pod["nodeSelector"] = {"kubernetes.io/hostname": "node-1"}
    clusters.apply(user.nodes, [*others, cron_job])

    user.kubectl("create", "job", "night", "--from=cronjob/kafka-chaos")
    user.kubectl("wait", "job/night", "--for=jsonpath={.status.conditions}", "--timeout=10m")

    log = user.kubectl("logs", "job/night")
    assert user.kubectl("get", "job/night", "--output=jsonpath={.status.succeeded}") == "1", log
    volumes = user.nodes.folder / "state/node-1/volumes"
    assert len(list(volumes.glob("*/*/report.html"))) >= 2
    assert list(volumes.glob("*/index.html"))
    assert leftovers(user) == []

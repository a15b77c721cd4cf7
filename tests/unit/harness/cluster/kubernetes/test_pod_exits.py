"""An end of a pod that the run did not cause is no finding about Kafka, but a crash is."""

import copy
import json
import time
from types import SimpleNamespace

import pytest

from harness.cluster.kubernetes.api import ApiError
from harness.cluster.kubernetes.evidence import PodEvidence
from harness.cluster.kubernetes.node_shell import Output
from harness.core.contract import Contract
from harness.journals.processes import PROCESSES, NodeProcesses, Processes
from harness.journals.run_dir import RunDir
from tests.parsed import info_of
from tests.unit.fake_kubernetes import Cluster
from verifiers.checks.execution import CheckResults
from verifiers.facts.timeline.clock import BrokerClock
from verifiers.facts.timeline.processes import read_processes
from verifiers.run_folder.broker_logs import in_utc, node_folders
from verifiers.run_folder.folder import RunInput, read_run
from verifiers.verdict.decision import evaluate_findings, verdict_of


def exits(status):
    def change(pod):
        ended = {"containerID": "c-0", "exitCode": status}
        pod["status"]["containerStatuses"][0]["state"] = {"terminated": ended}

    return change


def deleted(pod):
    pod["metadata"]["deletionTimestamp"] = "2027-01-01T00:00:00Z"


def evicted_by_the_kubelet(pod):
    pod["status"]["conditions"].append({"type": "DisruptionTarget", "status": "True"})


def kinds_after(folder, *changes, signal_ago_s=None):
    cluster, origin_ns = Cluster(folder), time.monotonic_ns()
    now = Output(text="1800000000", is_ok=True, asked_ns=origin_ns, answered_ns=origin_ns)
    shells = {0: SimpleNamespace(call=lambda _: now)}
    evidence = PodEvidence(cluster.found, cluster.watch, shells, folder)
    clock = BrokerClock.read([evidence.sample_clock()])
    (log := folder / "cluster/main-0/server.log").parent.mkdir(parents=True)
    if signal_ago_s is not None:
        at = in_utc(int((float(now.text) - signal_ago_s) * 1000)).replace(".", ",")
        log.write_text(f"[{at}] INFO Terminating process due to signal SIGTERM (Handler)\n")
    pod = cluster.api.pods[0]
    for change in changes:
        change(pod := copy.deepcopy(pod))
        cluster.watch.see(pod)
    evidence.save_processes(folder)
    run = RunInput(
        path=folder, info=info_of({}), contract=Contract(), journal=(), origin_ns=origin_ns
    )
    return [row["kind"] for row in read_processes(run, clock) if row.get("status") is not None][:1]


@pytest.mark.parametrize("status", [0, 1, 137, 143])
@pytest.mark.parametrize("cause", [deleted, evicted_by_the_kubelet])
def test_the_exit_of_a_deleted_pod_is_no_crash_whatever_its_status(tmp_path, cause, status):
    assert kinds_after(tmp_path, cause, exits(status)) == ["deleted"]


def test_a_pod_that_is_still_shutting_down_at_the_end_counts(tmp_path):
    assert kinds_after(tmp_path, deleted) == ["deleted"]


@pytest.mark.parametrize("status", [0, 1])
def test_a_later_deletion_does_not_excuse_an_exit(tmp_path, status):
    assert kinds_after(tmp_path, exits(status), deleted) == ["exited"]


@pytest.mark.parametrize(
    ("status", "ago_s", "kind"), [(0, 1, "terminated"), (0, -60, "exited"), (1, 1, "exited")]
)
def test_the_log_shows_a_signal_that_the_status_hides(tmp_path, status, ago_s, kind):
    assert kinds_after(tmp_path, exits(status), signal_ago_s=ago_s) == [kind]


@pytest.mark.parametrize(
    ("found", "verdict"),
    [
        ([("broker-ended", "deleted")], "UNKNOWN"),
        ([("broker-ended", "deleted"), ("lost-write", None), ("unavailable", None)], "UNKNOWN"),
        ([("broker-ended", "deleted"), ("broker-ended", "crashed")], "INVALID"),
        ([("broker-ended", "killed"), ("lost-write", None)], "INVALID"),
    ],
)
def test_what_a_deletion_may_have_caused_is_unknown(tmp_path, found, verdict):
    contract = {"acks": "all", "min_isr": 2, "replication_factor": 3}
    meta = {"schema": 1, "run": "r", "origin_ns": 0, "kafka": "4.3.1", "contract": contract}
    (tmp_path / "run.json").write_text(json.dumps(meta))
    results = CheckResults(counts=dict.fromkeys(found, 1), examples={})

    findings = evaluate_findings(read_run(tmp_path), results)

    assert verdict_of(findings, [f for f in findings.values() if f.undecided]).name == verdict


def test_an_operation_is_followed_through_a_failure_of_the_api(tmp_path):
    cluster = Cluster(tmp_path)
    cluster.api.resource["spec"]["kafka"] = {"version": "4.3.1", "metadataVersion": "4.3"}
    is_complete = cluster.pods.operator.upgrade("4.4.0")
    statuses = iter([0, 429, 500, 403])

    def fail(*_):
        raise ApiError("failed", next(statuses))

    cluster.api.on_send = fail

    assert [is_complete() for _ in range(3)] == [False] * 3
    with pytest.raises(ApiError):
        is_complete()


def test_the_log_of_a_controller_belongs_to_its_id_and_not_to_the_number_of_its_pod(tmp_path):
    (folder := tmp_path / "cluster/quorum-0").mkdir(parents=True)
    nodes = (NodeProcesses(node=300, service="quorum-0"),)
    PROCESSES.write(tmp_path, Processes(asked_ns=0, nodes=nodes))

    assert node_folders(RunDir(tmp_path)) == [(300, folder)]

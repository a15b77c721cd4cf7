"""A fault with a new agent mechanism needs one file in `faults/` and one module in the agent.

The two files are added to the packages' search paths in a separate process. There the real
configuration, injector, cluster class, agent client and agent run with them. Only Docker is left
out: the "container" is that process, and the mechanism creates a file.
"""

import json
import subprocess
import sys
from pathlib import Path

import pytest

import fault_agent
from faults.partition import Partition
from faults.scheduling.targets import RandomBroker
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import EnvironmentBroken, UsageError
from harness.core.fault import FAULTS
from harness.core.schedule import Mix
from harness.journals.run_dir import Journal
from harness.provision.agent_check import summarize_checks
from harness.run.injector import Header, Injector
from kafka_chaos.configuration.fault_requirements import with_supported_faults
from tests.scenarios import configured
from tests.unit.fake_cluster import FakeCluster
from verifiers.verdict.fault_evidence import evidence_sources, evidence_summary

FAULT = '''
from dataclasses import dataclass

from harness.core.evidence import EvidenceLabel
from harness.core.fault import Evidence, fault


@fault("ballast")
@dataclass(frozen=True)
class Ballast:
    """Fill the disk.

    Attributes:
        path: the file to create.
    """

    evidence_labels = {"size": EvidenceLabel("file size", "the ballast has {} bytes")}

    path: str = "/ballast"

    def unmet_requirement(self, cluster):
        return None if cluster.brokers > 2 else "ballast needs three brokers."

    def inject(self, cluster, victims):
        cluster.ask_agent(victims[0], "add_ballast", path=self.path, kib=0.5)
        size = cluster.ask_agent(victims[0], "read", path=self.path)["size"]
        return Evidence("inject", observed=size > 0, details={"size": size})

    def heal(self, cluster, victims):
        cluster.ask_agent(victims[0], "remove_ballast")
        size = cluster.ask_agent(victims[0], "read", path=self.path)["size"]
        return Evidence("heal", observed=size == 0, details={"size": size})
'''

AGENT_MODULE = """
from fault_agent import AgentError, actions
from fault_agent.processes import path_inside
from fault_agent.registry import command, doctor_check, undoes


@command
def add_ballast(container_pid: int, path: str, kib: float, lease: object):
    actions.record(lease, "ballast", container_pid, data={"path": path})
    path_inside(container_pid, path).write_bytes(bytes(int(kib * 1024)))
    return {}


@command
def remove_ballast(lease: object):
    return actions.undo_now(lease, "ballast")


@undoes("ballast")
def _remove(action):
    path_inside(action.container_pid, action.data["path"]).unlink(missing_ok=True)


@doctor_check("ballast", required=False)
def _check(container_pid):
    raise AgentError("no spare disk")
"""

DRIVER = """
import json, os, sys
from pathlib import Path
from types import SimpleNamespace

import fault_agent, faults

folder = Path(sys.argv[1])
faults.__path__.append(str(folder / "faults"))
fault_agent.__path__.append(str(folder / "agent"))

from fault_agent import leases, program, registry, watch
from harness.cluster.container_agent import ContainerAgent
from harness.cluster.docker.docker_cluster import DockerCluster
from kafka_chaos.configuration.fault_reference import updated_page
from tests.scenarios import configured
from harness.core.cluster import Broker, Lease
from harness.core.errors import UsageError
from harness.journals.run_dir import Journal
from harness.run.injector import Header, Injector

leases.FOLDER = folder / "run"
ballast, victims, results = folder / "ballast", [Broker(1, "broker-1")], {}
faults_flag = (f"ballast(path={ballast})",)
try:
    configured("mixed", faults=faults_flag, cluster={"brokers": 2})
except UsageError as error:
    results["rejected"] = str(error)
scenario = configured("mixed", faults=faults_flag)
(fault,) = scenario.schedule.faults

cluster = DockerCluster.__new__(DockerCluster)
cluster.spec, cluster._containers = scenario.cluster, {1: SimpleNamespace(pid=os.getpid())}
cluster.agent = ContainerAgent(SimpleNamespace(name="agent", client=SimpleNamespace(api=None)))
cluster.agent._channel = SimpleNamespace(ask=lambda *request, **_: program.perform(*request))
injector = Injector(cluster=cluster, journal=Journal(folder / "faults.jsonl"))
header = Header(fault_id="1", fault=fault, target="broker 1", at_s=0, hold_s=1)
injector.heal(injector.inject(header, victims))
injector.journal.close()

fault.inject(cluster.leased(Lease(fault_id="2", hold_s=0, limit_s=1e-9)), victims)
exists = results["exists_at_each_poll"] = []
stop = SimpleNamespace(wait=lambda _: exists.append(ballast.exists()) or len(exists) == 2)
watch.watch(leases.Leases(), stop)

# The built-in checks need a scratch container.
checks = registry.declarations().checks
for name in set(checks) - {"ballast", "process access"}:
    del checks[name]
results["doctor"] = program.perform("self_check", json.dumps({"container_pid": os.getpid()}))
results["page"] = updated_page("<!-- generated: faults -->\\n<!-- end -->")
print(json.dumps(results))
"""


@pytest.fixture(scope="module")
def results(tmp_path_factory):
    folder = tmp_path_factory.mktemp("new-fault")
    for package, source in (("faults", FAULT), ("agent", AGENT_MODULE)):
        (folder / package).mkdir()
        (folder / package / "ballast.py").write_text(source)
    process = subprocess.run(
        [sys.executable, "-c", DRIVER, str(folder)],
        cwd=Path(fault_agent.__file__).parents[1],
        capture_output=True,
        text=True,
        check=False,
    )
    assert process.returncode == 0, process.stderr
    journal = [json.loads(line) for line in (folder / "faults.jsonl").read_text().splitlines()]
    return json.loads(process.stdout) | {"journal": journal}


def test_it_is_injected_confirmed_and_healed(results):
    decided, injected, healed = results["journal"]

    assert decided["fault"] == "ballast"
    assert (injected["evidence"]["observed"], healed["evidence"]["observed"]) == (True, True)


def test_its_requirement_is_checked_before_anything_starts(results):
    assert results["rejected"] == "ballast needs three brokers."


def test_the_agent_heals_it_when_its_lease_expires(results):
    assert results["exists_at_each_poll"] == [True, False]


def test_its_labels_are_used_where_it_is_not_installed(results):
    evidence = results["journal"][1]["evidence"]

    assert "ballast" not in FAULTS
    assert evidence_summary("ballast", evidence) == "the ballast has 512 bytes"
    assert evidence_sources("ballast", evidence) == ["file size"]


def test_it_gets_a_section_in_the_manual(results):
    assert "### ballast\n\nFill the disk.\n" in results["page"]


def test_doctor_notes_its_optional_check(results):
    summary = summarize_checks(json.dumps(results["doctor"]).encode())

    assert summary == "working: process access; unavailable: ballast (no spare disk)"


def test_doctor_fails_on_a_required_check():
    response = {"checks": [{"name": "iptables", "required": True, "error": "No filter table."}]}

    with pytest.raises(EnvironmentBroken, match="iptables: No filter table"):
        summarize_checks(json.dumps(response).encode())


UNSUPPORTED = Partition(groups=((1,), (7,)))


def test_an_unsupported_fault_is_left_out_only_if_it_was_a_default():
    mix = Mix(faults=(UNSUPPORTED, Partition()), targets=(RandomBroker(),))

    assert with_supported_faults(mix, ClusterSpec(), is_requested=False).faults == (Partition(),)
    with pytest.raises(UsageError, match=r"no nodes \[7\]"):
        with_supported_faults(mix, ClusterSpec(), is_requested=True)


def test_an_unsupported_fault_in_a_script_is_rejected():
    fault = {"name": "partition", "parameters": {"groups": [[1], [7]]}}
    step = {"at_s": 1, "fault": fault, "target": "random", "hold_s": 1}

    with pytest.raises(UsageError, match=r"no nodes \[7\]"):
        configured("mixed", steps=(step,))


def test_an_unsupported_fault_is_not_injected_into_a_running_cluster(tmp_path):
    cluster, journal = FakeCluster(), Journal(tmp_path / "faults.jsonl")
    header = Header(fault_id="1", fault=UNSUPPORTED, target="broker 1", at_s=0, hold_s=1)

    active = Injector(cluster=cluster, journal=journal).inject(header, cluster.brokers[:1])

    journal.close()
    assert (active, cluster.log) == (None, [])
    assert "no nodes [7]" in (tmp_path / "faults.jsonl").read_text()

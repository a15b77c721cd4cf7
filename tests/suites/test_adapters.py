"""Each built-in adapter against real brokers, without faults and while its leaders fail."""

from dataclasses import replace

import pytest

from harness.cluster.pool import ClusterPool
from harness.core.clients.adapters import ADAPTERS
from harness.journals.reasons import ReasonCode
from harness.run.runner import Runner
from harness.run.scenario_run import ScenarioRun
from kafka_chaos.campaigns.shared.single_run import run_and_verify
from tests.scenarios import scenario_of
from tests.suites.verdicts import assert_nothing_new, kinds_ruled

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

SMALL = {"scenario": "undisturbed", "brokers": 3, "topic_partitions": 3}
WORKLOADS = {
    "send_poll": {"duration": "8s", "rate": 300},
    # Long enough for members to join, leave and be killed.
    "consumer_group": {"duration": "30s"},
    "transactional": {"duration": "15s", "transaction_timeout": "15s"},
}


@pytest.fixture(scope="module")
def pool():
    pool = ClusterPool(keeps=True)
    yield pool
    pool.close(say=print)


@pytest.fixture
def run(pool, tmp_path):
    def verified(name, workload, *, transformers=None, **flags):
        flags = {**SMALL, **WORKLOADS[workload], "client": name, "workload": workload, **flags}
        scenario = scenario_of(flags, f"topic-{tmp_path.name}")
        if transformers is not None:
            changed = replace(scenario.workload, transformers=transformers)
            scenario = replace(scenario, workload=changed)
        return run_and_verify(Runner(run=ScenarioRun(scenario), seed=1, store=tmp_path, pool=pool))

    return verified


@pytest.fixture
def passes(run):
    """Run without faults, and assert that only their absence keeps the run from being VALID."""

    def checked(name, workload, **flags):
        result = run(name, workload, **flags)

        report = result.report
        assert [each.code for each in report.reason_details] == [ReasonCode.NO_FAULT], (
            report.reasons
        )
        # Only read_uncommitted consumers and killed members may see anything.
        expected = {"G1a", "consume-repeat"}
        if workload == "consumer_group":
            # A member that gets a partition back skips what another member has processed.
            expected.add("poll-skip")
        assert {name for name, _ in kinds_ruled(report, "permitted")} <= expected
        assert min(report.counts.acked, report.counts.read) > 100
        assert result.run_dir.meta()["client_versions"] == {name: ADAPTERS[name].version}
        return result

    return checked


@pytest.mark.parametrize("workload", WORKLOADS)
@pytest.mark.parametrize("name", ADAPTERS)
def test_an_adapter_passes_a_workload(passes, name, workload):
    # With one transactor no aborted transactions overlap, so KafkaJS filters them correctly.
    is_single = (name, workload) == ("kafkajs", "transactional")
    passes(name, workload, **({"producers": 1, "transformers": 0} if is_single else {}))


@pytest.mark.parametrize("name", ADAPTERS)
def test_an_adapter_keeps_its_contract_while_leaders_fail(run, name):
    faults = {"faults": "broker_kill,partition", "targets": "leader_of", "hold": "5s-6s"}

    result = run(name, "send_poll", scenario="mixed", duration="30s", patterns="alone", **faults)

    assert_nothing_new(result.run_dir.path)
    assert {each.name for each in result.report.faults if each.proven} == {
        "broker_kill",
        "partition",
    }


def test_kafkajs_violates_only_isolation_if_transactions_overlap_and_poll(run):
    """`test_findings.py` shows without the adapter that the library returns aborted records."""
    report = run("kafkajs", "transactional").report

    forbidden = kinds_ruled(report, "forbidden")
    assert ("G1a", "read_committed") in forbidden
    # The consumers that do not receive those records may seem to skip them.
    matches = {(each.id, each.anomaly, each.kind) for each in report.known_defects}
    assert matches == {("finding-26", *each) for each in forbidden}
    doubts = {each.code for each in report.reason_details} - {ReasonCode.FORBIDDEN_ANOMALY}
    assert doubts == {ReasonCode.NO_FAULT}, report.reasons


@pytest.mark.parametrize("name", ADAPTERS)
def test_a_run_with_client_defaults_records_their_contract(passes, name):
    contract = passes(name, "send_poll", client_defaults="on").run_dir.meta()["contract"]

    defaults = ADAPTERS[name].defaults
    assert (contract["acks"], contract["idempotence"]) == (defaults.acks, defaults.idempotence)


@pytest.mark.parametrize(
    ("name", "assignor"),
    [(name, each) for name, adapter in ADAPTERS.items() for each in list(adapter.assignors)[1:]],
)
def test_an_adapter_passes_with_each_other_assignor(passes, name, assignor):
    passes(name, "consumer_group", assignor=assignor)


@pytest.mark.parametrize("name", ADAPTERS)
def test_an_adapter_passes_with_tls_and_sasl(passes, name):
    passes(name, "send_poll", security="sasl_ssl")

"""Consecutive runs of one process, which share Spark and, for a program, the cluster."""

from dataclasses import replace

from harness.cluster.pool import ClusterPool
from harness.core.app.model import is_app_anomaly
from harness.core.fault import fault_traits
from harness.core.scenario import Scenario
from harness.core.schedule import Checklist
from harness.core.support.progress import Say
from harness.core.verdict import Verdict
from harness.core.workload_hooks import workload_hooks
from harness.journals.operations import OPERATIONS_JOURNAL
from harness.journals.run_dir import RunDir
from harness.journals.verdict import Report
from harness.run.nemesis import plan
from harness.run.runner import Runner
from kafka_chaos.campaigns.shared.early_spark import EarlySpark
from kafka_chaos.campaigns.shared.single_run import RunResult, run_and_verify


class WarmRuns:
    """A test of Kafka itself gets a new cluster, because earlier faults are part of its state."""

    def __init__(self, master: str | None = None) -> None:
        self._master, self._needs_spark = master, master is None
        self._pool = ClusterPool(keeps=True, resets=True)

    def run(self, scenario: Scenario, runner: Runner) -> RunResult:
        """Execute and verify the run of a scenario, as `run_and_verify` does."""
        say = runner.progress.say
        if _shares_cluster(scenario, runner.seed):
            runner.pool = self._pool
        else:
            self.close(say)
        spark, self._needs_spark = EarlySpark(scenario) if self._needs_spark else None, False
        is_trusted = False
        try:
            result = run_and_verify(runner, master=self._master, spark=spark)
            is_decided = result.verdict is not Verdict.UNKNOWN
            is_trusted = is_decided and left_cluster_intact(result.run_dir, result.report)
        finally:
            if not is_trusted:
                self.close(say)
        return result

    def close(self, say: Say) -> None:
        """Remove the kept cluster. Further runs are possible."""
        self._pool.close(say=say)


def harms_data(scenario: Scenario, seed: int) -> bool:
    """Return whether the plan destroys or damages what brokers have stored."""
    traits = [fault_traits(step.fault) for step in plan(scenario, seed)]
    return any(each.destroys_data or each.damages_data for each in traits)


def _shares_cluster(scenario: Scenario, seed: int) -> bool:
    has_program = workload_hooks(scenario.workload).application is not None
    return has_program and not harms_data(scenario, seed)


def left_cluster_intact(run_dir: RunDir, report: Report) -> bool:
    """Return whether a run has found no violation of the cluster, and made no operation on it."""
    forbidden = [name for name, finding in report.anomalies.items() if finding.forbidden]
    has_operations = (run_dir.path / OPERATIONS_JOURNAL).exists()
    return all(map(is_app_anomaly, forbidden)) and not has_operations


def failed_cases_first(scenario: Scenario, result: RunResult) -> Scenario:
    """Return the scenario with the cases that failed in a run at the start of its checklist."""
    if not isinstance(scenario.schedule, Checklist):
        return scenario
    cases = result.report.app.get("cases", ())
    failed = {case["name"] for case in cases if case["state"] == "failed"}
    steps = sorted(
        scenario.schedule.cases,
        key=lambda step: (
            (not step.case.is_first, step.case.name not in failed) if step.case else ()
        ),
    )
    return replace(scenario, schedule=replace(scenario.schedule, cases=tuple(steps)))

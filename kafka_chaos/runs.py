"""Run a scenario, or verify a recorded run or history."""

import logging
import secrets
from collections.abc import Iterable
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any

from harness.core.app.queries import Queries, reject_queries
from harness.core.contract import Contract
from harness.core.errors import UsageError
from harness.core.scenario import Scenario
from harness.core.support.progress import Progress, Say
from harness.history.op_history import producers_in
from harness.run.kinds import run_of
from harness.run.runner import KeepCluster, Runner
from kafka_chaos.campaigns.shared.single_run import RunResult, run_and_verify, verify_and_report
from kafka_chaos.campaigns.shared.stored_runs import history_or_run, kind_of, open_run, tool_logs
from kafka_chaos.configuration.configure import configure
from kafka_chaos.configuration.gaps import gap_lines
from kafka_chaos.configuration.setting_fields import read_fields
from kafka_chaos.configuration.skip import skipped_names
from kafka_chaos.configuration.stated_contract import source_lines
from kafka_chaos.recorded_contract import effective_contract, without_unearned_valid
from kafka_chaos.records import Read, RecordHistory, Sent

if TYPE_CHECKING:
    from harness.journals.verdict import Report
    from verifiers.op_history.formats.origin import HistoryInput
    from verifiers.op_history.verdict import HistoryVerdict

_LOG = logging.getLogger(__name__)


def run(
    scenario: Scenario | str = "mixed",
    *,
    seed: int | None = None,
    store: Path | str = "runs",
    keep_cluster: KeepCluster = "never",
    say: Say = _LOG.info,
    **overrides: Any,  # noqa: ANN401 (each has the type of its field)
) -> RunResult:
    """Run a scenario on a new cluster, verify it, and write its report.

    Args:
        scenario: a scenario, or the name of a registered one.
        seed: determines the plan; the default is random.
        store: the directory in which the run folder is created.
        keep_cluster: "failed" keeps the cluster running if the run could not be completed,
            "always" in any case. `kafka-chaos clean` removes it.
        say: receives progress messages.
        overrides: changes to a registered scenario, such as cluster, contract, workload, faults
            and duration_s. docs/guides/python.md lists them all. Unless `contract` sets them,
            replication, minimum ISR and unclean election are those that the cluster's Compose file
            or `config`, or `topic_config`, state. The fields of the workload `App`, such as app,
            app_input and guarantee, may be given directly.

    Returns:
        The run folder (`run_dir`), the `verdict` and the full `report`.

    Raises:
        UsageError: the settings are invalid; nothing was started.
        EnvironmentBroken: the machine lacks a requirement, or the cluster did not start.
        HealFailed: a fault could not be healed.
    """
    _, runner = prepare_run(
        scenario, seed=seed, store=store, keep_cluster=keep_cluster, say=say, **overrides
    )
    return run_and_verify(runner)


def prepare_run(
    scenario: Scenario | str,
    *,
    seed: int | None,
    store: Path | str,
    keep_cluster: KeepCluster,
    say: Say,
    **overrides: Any,  # noqa: ANN401 (as in `run`)
) -> tuple[Scenario, Runner]:
    """Return the scenario and the runner for the arguments of `run`."""
    if isinstance(scenario, str):
        scenario = configure(read_fields(scenario, **overrides))
        for line in source_lines(scenario):
            say(line)
    elif overrides:
        raise UsageError(
            f"Only a registered scenario is changed by {', '.join(sorted(overrides))}: "
            "use dataclasses.replace for a Scenario object."
        )
    for line in gap_lines(scenario):
        say(line)
    chosen_seed = secrets.randbelow(1_000_000) if seed is None else seed
    return scenario, Runner(
        run=run_of(scenario),
        seed=chosen_seed,
        store=Path(store),
        keep_cluster=keep_cluster,
        progress=Progress(say=say),
    )


def verify(  # noqa: PLR0913 (what may be verified, and how)
    path: Path | str | None = None,
    *,
    sent: Iterable[Sent] | None = None,
    read: Iterable[Read] | None = None,
    produced: Path | str | Iterable[Path | str] = (),
    consumed: Path | str | Iterable[Path | str] = (),
    contract: Contract | None = None,
    master: str | None = None,
    exact: bool = False,
    subscribe: bool = False,
    ww_deps: bool = False,
    say: Say = _LOG.info,
    app_expect: str | None = None,
    app_actual: str | None = None,
    app_where: str | None = None,
    app_tolerance: str | None = None,
    skip: str | Iterable[str] = (),
) -> "Report | HistoryVerdict":
    """Verify a run folder, an op history, tool logs or lists of records. No cluster is needed.

    For a run folder, the verdict and report files are rewritten.

    Args:
        path: a run folder, or a history in a format of docs/reference/op-history.md. A string may
            be a URI (docs/reference/verifier.md).
        sent: instead of a path, all records sent to some topics, in each producer's order. A value
            that is sent twice to one partition makes the verdict UNKNOWN.
        read: with `sent`, the records read, in each consumer's order. Any other record counts as
            unread, so at least one consumer must have read everything.
        produced: instead of a path, output files of kafka-verifiable-producer.
        consumed: with `produced`, output files of kafka-verifiable-consumer --verbose or kcat -J.
        contract: the guarantees for an op history or records; a run folder has its own. Anomalies
            that it permits leave the verdict VALID, and None permits none. A loss that it permits
            gives UNKNOWN, because no recorded fault explains it. For a recorder's file, it is
            completed from, and checked against, the producers' settings.
        master: the Spark master; the default is local.
        exact: check every record, however long the history is, and skip no checker.
        subscribe: for an op history or records, rebalances may have moved consumers.
        ww_deps: for an op history, each write depends on the previous one in the log.
        say: receives progress messages.
        app_expect, app_actual, app_where, app_tolerance: replace the queries of a run folder.
        skip: more names for the `Scenario.skip` of a run folder.

    Returns:
        The `verdict`, its `reasons`, and `anomalies` by name with counts and examples. With `sent`
        and `read`, each example's `record` is the user's value.

    Raises:
        UsageError: the path does not exist or is not a run folder, or the arguments conflict.
        HistoryUnreadable: the run folder's history is corrupt.
        EnvironmentBroken: there is no Java, or Spark did not start.
    """
    queries = Queries.given(app_expect, app_actual, app_where, app_tolerance)
    skipped = skipped_names(skip)

    def verify_history(history: "HistoryInput") -> "HistoryVerdict":
        reject_queries(queries)
        from verifiers.op_history.job import verify_histories
        from verifiers.op_history.verdict import OpOptions

        producers = (
            producers_in(history)
            if contract is not None and isinstance(history, Path) and history.is_file()
            else set()
        )
        effective = None if contract is None else effective_contract(contract, producers)
        options = OpOptions(subscribe=subscribe, ww_deps=ww_deps, contract=effective)
        (verdict,) = verify_histories(
            [history], options=options, master=master, exact=exact, say=say
        )
        return verdict if contract is None else without_unearned_valid(verdict, contract, producers)

    if logs := tool_logs(_as_list(produced), _as_list(consumed), master=master):
        if not (path is None and sent is None and read is None):
            raise UsageError("verify takes produced= and consumed= without a path, sent= or read=.")
        return verify_history(logs)
    if path is None:
        if sent is None or read is None:
            raise UsageError(
                "verify takes the path of a run folder or op history, or both sent= and read=, "
                "or both produced= and consumed=."
            )
        records = RecordHistory(sent, read)
        with TemporaryDirectory(prefix="kafka-chaos-records-") as folder:
            verdict = verify_history(records.write(Path(folder) / "records.jsonl"))
            return verdict.naming(records.record_of)
    if sent is not None or read is not None:
        raise UsageError("verify takes a path, or sent= and read=, not both.")
    location = history_or_run(path, master=master)
    kind = kind_of(location, master=master)
    if kind == "folder":
        if contract is not None:
            raise UsageError(f"{path} is a run folder, which has its own contract.")
        with TemporaryDirectory(prefix="kafka-chaos-run-") as fetched:
            run_dir = open_run(location, Path(fetched))
            progress = Progress(say=say)
            return verify_and_report(
                run_dir,
                master=master,
                progress=progress,
                exact=exact,
                queries=queries,
                skip=skipped,
            ).report
    if kind is None:
        raise UsageError(f"There is no file or folder {path}.")
    return verify_history(location)


def _as_list(files: Path | str | Iterable[Path | str]) -> list[Path | str]:
    return [files] if isinstance(files, Path | str) else list(files)

"""The command line. Messages go to stderr; --json prints one JSON document to stdout."""

import json
import os
import sys
from collections.abc import Callable
from importlib import import_module
from pathlib import Path
from typing import Annotated, Any, Literal, NoReturn

import typer

from harness.core.app.queries import Queries
from harness.core.errors import HealFailed, UsageError
from harness.core.scenario import Scenario
from harness.core.schedule import CHECKLIST_S, Checklist
from harness.core.support.progress import Progress
from harness.core.support.registry import Registry, first_sentence
from harness.core.workload_hooks import workload_hooks
from harness.journals.run_dir import RunDir, canonical_json
from kafka_chaos.cli import console
from kafka_chaos.cli.bisect import bisect
from kafka_chaos.cli.claims import claims
from kafka_chaos.cli.commands import Command, with_flag_spellings
from kafka_chaos.cli.compare import compare
from kafka_chaos.cli.failures import report_error
from kafka_chaos.cli.file_lists import Consumed, FileListCommand, Produced
from kafka_chaos.cli.help_text import HELP_ALL
from kafka_chaos.cli.index import index
from kafka_chaos.cli.init import init
from kafka_chaos.cli.manual import index_page
from kafka_chaos.cli.matrix import matrix
from kafka_chaos.cli.nightly import nightly
from kafka_chaos.cli.options import (
    DEFAULT_STORE,
    AppActual,
    AppExpect,
    AppTolerance,
    AppWhere,
    Archived,
    Exact,
    Json,
    Keep,
    Master,
    Plots,
    ReplicaLimit,
    SelfTest,
    Skip,
    Store,
    Subscribe,
    Verified,
    Watch,
    WwDeps,
)
from kafka_chaos.cli.process import (
    INTERRUPTED,
    error_document,
    lost_reader,
    stoppable,
    watch_process,
)
from kafka_chaos.cli.prune import prune
from kafka_chaos.cli.report import report
from kafka_chaos.cli.run_flags import experiment
from kafka_chaos.cli.search import search
from kafka_chaos.cli.shrink import shrink
from kafka_chaos.cli.sources import ConfiguredCommand, RunningCommand
from kafka_chaos.cli.up import up
from kafka_chaos.cli.upkeep import clean, doctor, heal
from kafka_chaos.cli.validate import ValidateCommand, validate
from kafka_chaos.configuration.gaps import gap_lines
from kafka_chaos.configuration.skip import skipped_names
from kafka_chaos.configuration.stated_contract import source_lines
from kafka_chaos.configuration.versions import reject_misspelt_versions

app = typer.Typer(
    name="kafka-chaos",
    help="Injects faults into a real Kafka cluster and verifies that it kept its guarantees.",
    epilog=f"The manual: {index_page()}",
    no_args_is_help=True,
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["-h", "--help", HELP_ALL]},
)

_BENCHMARKS = Path(__file__).resolve().parents[2] / "tests" / "bench"
"""Present in a checkout, but not in the installed package."""
_BENCHMARK_NAMES = sorted(path.stem.replace("_", "-") for path in _BENCHMARKS.glob("[a-z]*.py"))


def _print_version(wanted: bool) -> None:
    if wanted:
        from importlib.metadata import version

        typer.echo(f"kafka-chaos {version('kafka-chaos')}")
        raise typer.Exit


@app.callback()
def kafka_chaos(
    version: Annotated[
        bool,
        typer.Option(
            "--version", is_eager=True, callback=_print_version, help="Print the version."
        ),
    ] = False,
) -> None:
    """Inject faults into a real Kafka cluster and verify that it kept its guarantees."""


@experiment
def run(
    scenario: Scenario,
    seed: int,
    store: Store = DEFAULT_STORE,
    master: Master = None,
    keep_cluster: Keep = "never",
    replica_limit_mib: ReplicaLimit = None,
    watch: Watch = False,
    as_json: Json = False,
) -> None:
    """Start a cluster, inject faults under load, verify the history and write a report.

    The defaults below are those of the default scenario and workload.
    """
    from harness.app_records.check import template_warnings
    from harness.run.kinds import run_of
    from harness.run.runner import Runner
    from kafka_chaos.campaigns.shared.coverage import coverage_lines
    from kafka_chaos.campaigns.shared.early_spark import EarlySpark
    from kafka_chaos.campaigns.shared.single_run import run_and_verify
    from kafka_chaos.cli.watch import watch_program

    if watch and (as_json or keep_cluster != "never"):
        raise UsageError("--watch cannot be combined with --json or --keep-cluster.")
    setup = workload_hooks(scenario.workload).app_setup_plan
    for warning in template_warnings(setup.formats) if setup else ():
        console.say(warning)

    def runner_of(scenario: Scenario, progress: Progress) -> Runner:
        client = "" if scenario.client is None else f" · {scenario.client}"
        progress.say(
            f"scenario {scenario.name} · kafka {scenario.cluster.kafka}{client} · seed {seed}"
        )
        # With a program, the contract's producer is only the run's own feeder.
        has_app = workload_hooks(scenario.workload).application is not None
        contract = [] if has_app else [str(scenario.contract)]
        for line in (*contract, *source_lines(scenario), *gap_lines(scenario)):
            progress.say(line)
        return Runner(
            run=run_of(scenario),
            seed=seed,
            store=store,
            keep_cluster=keep_cluster,
            replica_limit_mib=replica_limit_mib,
            progress=progress,
            stop=stop,
            why_stopped=lambda: ending.message if (ending := lost_reader()) else None,
        )

    with stoppable(is_one_run=True) as stop:
        if watch:
            watch_program(scenario, runner_of, store=store, master=master, stop=stop)
            raise typer.Exit(INTERRUPTED)
        with console.live_progress() as progress:
            spark = None if master else EarlySpark(scenario)
            result = run_and_verify(runner_of(scenario, progress), master=master, spark=spark)
    folder = result.run_dir.path
    console.print_lines([*result.summary, *coverage_lines(folder, [folder])])
    if as_json:
        typer.echo(canonical_json(result.report.to_json()), nl=False)
    raise typer.Exit(INTERRUPTED if stop.is_set() else result.verdict.exit_code)


@experiment
def plan(scenario: Scenario, seed: int, as_json: Json = False) -> None:
    """Print the fault schedule for a seed without running it. --json prints plan.json."""
    from harness.run.nemesis import plan as steps_of
    from harness.run.nemesis import plan_json

    console.print_lines([*reject_misspelt_versions(scenario), *source_lines(scenario)])
    if as_json:
        typer.echo(plan_json(scenario, seed), nl=False)
        return
    schedule = scenario.schedule
    length = f"{scenario.duration_s:g} s"
    if isinstance(schedule, Checklist) and not schedule.rest:
        length = f"at most {length}" if scenario.duration_s < CHECKLIST_S else "until the last case"
    console.say(f"scenario {scenario.name} · seed {seed} · {length}")
    heads = ["", "when", "fault", "target", "for"]
    steps = enumerate(steps_of(scenario, seed), start=1)
    console.print_table(
        heads, [[str(number), *step.words()] for number, step in steps], to_stdout=True
    )
    if isinstance(schedule, Checklist) and schedule.rest:
        console.say("The faults that are due before the last case has ended are left out.")


def verify(
    paths: Verified = None,
    produced: Produced = None,
    consumed: Consumed = None,
    master: Master = None,
    subscribe: Subscribe = False,
    ww_deps: WwDeps = False,
    exact: Exact = False,
    plots: Plots = None,
    self_test: SelfTest = False,
    as_json: Json = False,
    app_expect: AppExpect = None,
    app_actual: AppActual = None,
    app_where: AppWhere = None,
    app_tolerance: AppTolerance = None,
    skip: Skip = None,
) -> None:
    """Verify run folders, op histories or the logs of Kafka's tools. Needs no cluster."""
    from kafka_chaos.cli.verify import run_self_test, verify_paths, worst_exit_code

    paths, queries = paths or [], Queries.given(app_expect, app_actual, app_where, app_tolerance)
    if self_test:
        if queries:
            raise UsageError("--self-test uses the queries of the run: leave out the others.")
        if produced or consumed:
            raise UsageError("--produced and --consumed cannot be combined with --self-test.")
        if subscribe or ww_deps:
            raise UsageError("--subscribe and --ww-deps are for op histories, not for --self-test.")
        if plots is not None:
            raise UsageError("--plots is for op histories, not for --self-test.")
        raise typer.Exit(run_self_test(paths, master=master, exact=exact, as_json=as_json))
    results = verify_paths(
        paths,
        subscribe=subscribe,
        ww_deps=ww_deps,
        master=master,
        exact=exact,
        plots=plots,
        produced=produced or (),
        consumed=consumed or (),
        queries=queries,
        skip=skipped_names(skip),
    )
    if as_json:
        documents = [path.document for path in results]
        typer.echo(canonical_json(documents[0] if len(results) == 1 else documents), nl=False)
    raise typer.Exit(worst_exit_code(results))


def archive(paths: Archived, as_json: Json = False) -> None:
    """Copy sealed runs to other storage, where `verify` can read them.

    The last argument is the destination folder, such as hdfs://name/runs or s3://bucket/runs.
    """
    from verifiers.run_folder.remote import archive_run
    from verifiers.spark import storage

    *runs, store = paths
    if not runs:
        raise UsageError("archive takes one or more runs, followed by the destination folder.")
    opened = [RunDir.open(Path(run)) for run in runs]
    copies = {}
    for run in opened:
        copies[run.name] = archive_run(run, storage.name_of(store))
        console.say(f"{run.name} is archived as {copies[run.name]}")
    if as_json:
        typer.echo(canonical_json(copies), nl=False)


Kind = Literal[
    "faults",
    "failpoints",
    "scenarios",
    "workloads",
    "checkers",
    "frames",
    "targets",
    "events",
    "patterns",
    "claims",
    "contracts",
    "rules",
    "situations",
    "defects",
    "cases",
]

_REGISTRIES: dict[Kind, tuple[str, str]] = {
    "faults": ("harness.core.fault", "FAULTS"),
    "scenarios": ("harness.core.scenario", "SCENARIOS"),
    "workloads": ("harness.core.workload", "WORKLOADS"),
    "checkers": ("verifiers.checks.checker", "CHECKERS"),
    "targets": ("harness.core.fault", "TARGETS"),
    "events": ("harness.core.event", "EVENTS"),
    "patterns": ("harness.core.pattern", "PATTERNS"),
    "claims": ("kafka_chaos.lab.claim", "CLAIMS"),
    "rules": ("verifiers.verdict.adequacy.rule", "RULES"),
    "situations": ("verifiers.facts.situations.situation", "SITUATIONS"),
}
"""Module and attribute of each registry, so that only the requested one is imported."""


def list_(kind: Kind, as_json: Json = False) -> None:
    """List the available faults, scenarios, workloads, checkers and so on."""
    meanings = _meanings(kind)
    if as_json:
        typer.echo(json.dumps(meanings, indent=2, ensure_ascii=False))
        return
    width = max(map(len, meanings), default=0)
    for name, meaning in meanings.items():
        typer.echo(f"{name:<{width}}  {meaning}")


def _meanings(kind: Kind) -> dict[str, str]:
    if kind == "contracts":
        from verifiers.checks.contracts import one_line_summary, rule_sets

        return {chapter.anomaly: one_line_summary(chapter) for chapter in rule_sets()}
    if kind == "frames":
        from verifiers.checks.frame_reference import summaries

        return summaries()
    if kind == "cases":
        from kafka_chaos.scenarios.checklist import case_steps

        cases = (step.case for step in case_steps().values() if step.case)
        return {c.name: f"{c.what}{' (on request)' * c.is_on_request}" for c in cases}
    if kind == "failpoints":
        from faults.failpoints.catalog import built_in_failpoints

        return {name: point.summary for name, point in built_in_failpoints().items()}
    if kind == "defects":
        from verifiers.catalogue.matching import DEFECTS

        return {name: f"{defect.title}." for name, defect in DEFECTS.items()}
    module, name = _REGISTRIES[kind]
    registry: Registry[Any] = getattr(import_module(module), name)
    return {name: first_sentence(entry) for name, entry in registry.items()}


class _BenchCommand(RunningCommand):
    """Passes all flags after the benchmark's name, including `--help`, to the benchmark."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:  # noqa: ANN401 (click's own)
        if args and not args[0].startswith("-"):
            ctx.help_option_names = []
        return super().parse_args(ctx, args)


def bench(
    context: typer.Context,
    name: Annotated[str, typer.Argument(help=", ".join(_BENCHMARK_NAMES))],
) -> None:
    """Run a benchmark from tests/bench. Results are ratios measured within one run."""
    module = name.replace("-", "_")
    if not (_BENCHMARKS / f"{module}.py").is_file():
        raise UsageError(
            f"There is no benchmark {name!r}; available: {', '.join(_BENCHMARK_NAMES) or 'none'}."
            " Benchmarks are in a checkout, not in the installed package."
        )
    sys.path.insert(0, str(_BENCHMARKS.parents[1]))
    raise typer.Exit(import_module(f"tests.bench.{module}").main(context.args) or 0)


def _add_commands(group: str, *commands: tuple[Callable[..., None], type[Command]]) -> None:
    for function, cls in commands:
        app.command(function.__name__.rstrip("_"), cls=cls, rich_help_panel=group)(function)


# `--help` shows groups and commands in this order.
_add_commands(
    "Run one experiment",
    (run, RunningCommand),
    (plan, ConfiguredCommand),
    (validate, ValidateCommand),
    (up, ConfiguredCommand),
)
_add_commands(
    "Analyse results",
    (verify, FileListCommand),
    (report, Command),
    (compare, ConfiguredCommand),
    (shrink, ConfiguredCommand),
    (bisect, ConfiguredCommand),
)
_add_commands(
    "Run many experiments",
    (matrix, RunningCommand),
    (search, RunningCommand),
    (nightly, RunningCommand),
)
app.add_typer(claims, name="claims", rich_help_panel="Run many experiments")
_add_commands(
    "Manage stored runs",
    (index, ConfiguredCommand),
    (prune, ConfiguredCommand),
    (archive, Command),
)
_add_commands(
    "Set up and clean up", (init, Command), (doctor, Command), (heal, Command), (clean, Command)
)
_add_commands("Explore the tool", (list_, Command))
app.command(
    cls=_BenchCommand,
    hidden=not _BENCHMARKS.is_dir(),
    context_settings={"allow_extra_args": True, "ignore_unknown_options": True},
    rich_help_panel="Explore the tool",
)(bench)


def main() -> NoReturn:
    """Run the command line and map errors to exit codes. With --json, an error is a document."""
    args = with_flag_spellings(sys.argv[1:])
    try:
        watch_process()
        console.configure_logging(os.environ.get("KAFKA_CHAOS_LOG") or "WARNING")
        code = app(args, prog_name="kafka-chaos", standalone_mode=False) or 0
    except typer.Exit as exit_:
        code = exit_.exit_code
    except (Exception, KeyboardInterrupt) as error:  # noqa: BLE001 (the outermost frame)
        ending = report_error(error)
        code = ending.exit_code
        if "--json" in args:
            typer.echo(canonical_json(error_document(ending)), nl=False)
    if ending_of_reader := lost_reader():
        console.say(ending_of_reader.message)
        code = code if code == HealFailed.exit_code else ending_of_reader.exit_code
    sys.exit(code)


if __name__ == "__main__":
    main()

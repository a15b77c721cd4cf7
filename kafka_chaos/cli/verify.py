"""The `verify` command, for run folders, op histories and the verifier's self-test."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any

import typer

from harness.core.app.queries import Queries, reject_queries
from harness.core.errors import EnvironmentBroken, KafkaChaosError, UsageError
from harness.core.verdict import Verdict
from harness.journals.run_dir import SCHEMA, RunDir, canonical_json
from kafka_chaos.campaigns.shared.stored_runs import (
    Named,
    history_or_run,
    kind_of,
    open_run,
    tool_logs,
)
from kafka_chaos.cli import console

if TYPE_CHECKING:
    from kafka_chaos.campaigns.shared.single_run import RunResult
    from verifiers.op_history.formats.origin import HistoryInput
    from verifiers.op_history.verdict import HistoryVerdict, OpOptions
    from verifiers.self_test.run_contents import AnomalyRow
    from verifiers.self_test.runner import InjectionOutcome, SelfTest

_MALFORMED = UsageError.exit_code
_CODES = (0, Verdict.UNKNOWN.exit_code, _MALFORMED, Verdict.INVALID.exit_code)
"""Exit codes in increasing order of precedence."""

_MAX_REASONS = 5
_MAX_LINES = 4


@dataclass(frozen=True, slots=True, kw_only=True)
class PathResult:
    """The verdict.json document and exit code for one path."""

    document: dict[str, Any]
    code: int


def verify_paths(
    paths: Sequence[Path | str],
    *,
    subscribe: bool,
    ww_deps: bool,
    master: str | None,
    exact: bool = False,
    plots: Path | None = None,
    produced: Sequence[Path | str] = (),
    consumed: Sequence[Path | str] = (),
    queries: Queries | None = None,
    skip: Sequence[str] = (),
) -> tuple[PathResult, ...]:
    """Verify run folders and op histories, print each verdict, and return the results in order.

    A path that cannot be verified is UNKNOWN with a reason, and does not affect the others. If it
    is the only path, the error is raised instead. The options are the flags of `verify`. The
    tool logs in `produced` and `consumed` are one history, whose result comes last.
    """
    logs = tool_logs(produced, consumed, master=master)
    if not (paths or logs):
        raise UsageError(
            "verify needs a run folder or a history, or --produced FILE --consumed FILE."
        )
    named = [history_or_run(path, master=master) for path in paths]
    kinds = {name: kind_of(name, master=master) for name in named}
    if plots is not None and not logs and all(kind == "folder" for kind in kinds.values()):
        raise UsageError(
            "--plots applies to op histories, and no path is one. For a run, see its report.html."
        )
    if len(paths) > 1 and not any(kinds.values()):
        raise UsageError(f"There is no file or folder {', '.join(map(str, paths))}.")
    # The kind of a missing path is unknown. Among several paths, it is treated as an op history.
    alone = len(paths) == 1 and not logs
    folders = [n for n in named if kinds[n] == "folder" or (alone and kinds[n] is None)]
    inputs: list[HistoryInput] = [*named, logs] if logs else [*named]
    files = [name for name in inputs if name not in folders]
    by_path: dict[HistoryInput, PathResult] = {}
    if files:
        reject_queries(queries)
        from verifiers.op_history.verdict import OpOptions

        options = OpOptions(subscribe=subscribe, ww_deps=ww_deps)
        by_path |= _verify_histories(files, options, master=master, exact=exact, plots=plots)
    if folders:
        from kafka_chaos.campaigns.shared.single_run import verify_and_report_all

        verify = partial(
            verify_and_report_all, master=master, exact=exact, queries=queries, skip=skip
        )
        by_path.update(_verify_runs(folders, verify, alone=alone).items())
    return tuple(by_path[name] for name in inputs)


def worst_exit_code(results: Sequence[PathResult]) -> int:
    """Return the overall exit code: INVALID outranks malformed input, which outranks UNKNOWN."""
    return max((result.code for result in results), key=_CODES.index)


def _verify_histories(
    paths: "Sequence[HistoryInput]",
    options: "OpOptions",
    *,
    master: str | None,
    exact: bool,
    plots: Path | None,
) -> "dict[HistoryInput, PathResult]":
    from verifiers.op_history.job import verify_histories

    verdicts = verify_histories(
        paths, options=options, master=master, say=console.say, exact=exact, plots=plots
    )
    by_path: dict[HistoryInput, PathResult] = {}
    for path, verdict in zip(paths, verdicts, strict=True):
        console.print_lines(_history_lines(verdict))
        code = _MALFORMED if verdict.malformed else verdict.verdict.exit_code
        by_path[path] = PathResult(document=verdict.to_json(), code=code)
    return by_path


def _history_lines(verdict: "HistoryVerdict") -> list[str]:
    lines = [f"{verdict.verdict.name:<7}  {verdict.history}"]
    for name, finding in sorted(verdict.anomalies.items()):
        ruling = f"permitted: {finding.why}" if finding.permitted else "forbidden"
        example = (
            f", for example {_fields(finding.examples[0].to_json())}" if finding.examples else ""
        )
        count = f"{finding.forbidden_count or finding.count:,}{finding.not_counted}"
        lines.append(f"         {name}: {count}{example}, {ruling}")
    # Each anomaly already has a line.
    reasons = verdict.reasons[len(verdict.forbidden) :]
    lines += [f"         {reason}" for reason in reasons[:_MAX_REASONS]]
    lines += [f"         note: {note}" for note in verdict.described.origin.notes]
    measured = None if verdict.measured is None else verdict.measured.sentence
    return [*lines, f"         measured: {measured}"] if measured else lines


def _fields(example: dict[str, Any]) -> str:
    return " ".join(f"{name}={value}" for name, value in example.items() if name != "steps")


def _verify_runs(
    paths: Sequence[Named],
    verify: "Callable[..., Sequence[RunResult | KafkaChaosError]]",
    *,
    alone: bool,
) -> dict[Named, PathResult]:
    by_path: dict[Named, PathResult] = {}
    opened: dict[Named, RunDir] = {}

    def refuse(path: Named, error: KafkaChaosError) -> None:
        if alone:
            raise error
        by_path[path] = _without_verdict(path, error)

    with TemporaryDirectory(prefix="kafka-chaos-runs-") as fetched:
        for number, path in enumerate(paths):
            try:
                opened[path] = open_run(path, Path(fetched) / str(number))
            except EnvironmentBroken:
                raise
            except KafkaChaosError as error:
                refuse(path, error)
        with console.live_progress() as progress:
            results = verify(list(opened.values()), progress=progress)
    for path, result in zip(opened, results, strict=True):
        if isinstance(result, KafkaChaosError):
            refuse(path, result)
        else:
            console.print_lines(result.summary)
            by_path[path] = PathResult(
                document=result.report.to_json(), code=result.verdict.exit_code
            )
    return by_path


def _without_verdict(path: Named, error: KafkaChaosError) -> PathResult:
    console.print_lines([f"UNKNOWN  {path}", f"         {error}"])
    document = {
        "schema": SCHEMA,
        "run": str(path).rpartition("/")[2],
        "verdict": Verdict.UNKNOWN.name,
        "reasons": [str(error)],
        "anomalies": {},
    }
    return PathResult(document=document, code=error.exit_code)


def run_self_test(
    paths: Sequence[Path | str], *, master: str | None, exact: bool, as_json: bool
) -> int:
    """Run the self-test; return 0 if exactly the injected anomalies were found, otherwise 1."""
    if len(paths) != 1 or not Path(paths[0]).is_dir():
        raise UsageError(
            "--self-test takes one run folder, such as runs/latest, and injects anomalies into "
            "copies of it."
        )
    from verifiers.self_test.runner import self_test

    outcome = self_test(Path(paths[0]), master=master, exact=exact, say=console.say)
    _show(outcome)
    if as_json:
        typer.echo(canonical_json(outcome.to_json()), nl=False)
    return 0 if outcome.passed else 1


def _show(outcome: "SelfTest") -> None:
    rows = [
        (
            injection.name,
            injection.outcome,
            str(injection.injected or ""),
            _implied(injection),
            injection.description,
        )
        for injection in outcome.injections
    ]
    console.print_table(["injection", "outcome", "injected", "implied", "change"], rows)
    failed = [injection for injection in outcome.injections if not injection.passed]
    for injection in failed:
        console.print_lines(
            [
                *_lines(injection.name, "was injected but not found", injection.missed),
                *_lines(injection.name, "was found but not injected", injection.raised),
                *_lines(
                    injection.name, "is in the run and was not found in its copy", injection.gone
                ),
                *(f"{injection.name}: {crash}" for crash in injection.crashes),
            ]
        )
    injected = sum(not injection.skipped for injection in outcome.injections)
    without = len(outcome.injections) - injected
    console.say(
        f"{injected} anomalies injected into copies of {outcome.run}: "
        f"{injected - len(failed)} found exactly, {len(failed)} failed; {without} skipped "
        f"({outcome.seconds:,.0f} s)."
    )


def _implied(injection: "InjectionOutcome") -> str:
    return ", ".join(f"{name} ×{count:,}" for name, (count, _) in injection.implied.items())


def _lines(injection: str, what: str, violations: "Sequence[AnomalyRow]") -> list[str]:
    lines = [
        f"{injection}: {violation.description} {what}" for violation in violations[:_MAX_LINES]
    ]
    more = len(violations) - len(lines)
    return [*lines, f"{injection}: … and {more:,} more"] if more > 0 else lines

"""Repeats the comparisons of a run, and attributes each difference to the first that has it."""

from collections.abc import Sequence
from dataclasses import asdict, dataclass

from pyspark.sql import DataFrame, Row, SparkSession, Window
from pyspark.sql import functions as F

from harness.core.app.queries import UNREADABLE, Queries
from harness.core.errors import HistoryUnreadable, UsageError
from harness.history.tables import table_file
from harness.journals.app import AppCompared
from harness.journals.output_checks import why_blind
from harness.journals.verdict_sections import ResultSection
from verifiers.facts.causes.app import Suspect
from verifiers.facts.causes.window import END_NS, S
from verifiers.facts.results.changes import since
from verifiers.facts.results.damage import check_outputs
from verifiers.facts.results.queries import Outcome, ResultQueries, first_rows, summary
from verifiers.run_folder.app import AppRecord
from verifiers.run_folder.large_files import LargeFiles
from verifiers.run_folder.shared_job import JobRun
from verifiers.spark import storage
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import BOOL, DOUBLE, INT, LONG, TEXT, struct
from verifiers.spark.plans import in_session, union
from verifiers.spark.session import tuned

_POINT = struct(
    point=INT,
    since_ns=LONG,
    time_ns=LONG,
    still_ns=LONG,
    fault_id=TEXT,
    fault=TEXT,
    is_of_start=BOOL,
)
WRONG_ROWS_SCHEMA = struct(
    topic=TEXT,
    row=TEXT,
    kind=TEXT,
    expected=TEXT,
    actual=TEXT,
    difference=TEXT,
    since_ns=LONG,
    time_ns=LONG,
    read_ns=LONG,
    limit_s=DOUBLE,
    has_lasted=BOOL,
    fault_id=TEXT,
    fault=TEXT,
    is_overwritten=BOOL,
    is_reset=BOOL,
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Results:
    """One run's `rows` in WRONG_ROWS_SCHEMA, if it has any, and why others may be hidden."""

    rows: DataFrame | None
    section: ResultSection
    inputs: int
    problems: Sequence[str]


def compare_results(
    spark: SparkSession, member: JobRun, app: AppRecord, suspects: Sequence[Suspect], *, exact: bool
) -> Results:
    """Raises UsageError if the queries fail in the baseline, or differ there.

    So it does if they could not show a lost record.
    """
    spec, large = app.spec, LargeFiles.of(member.run.path)
    files = [table_file(member.run.path, number) for number in range(len(spec.tables))]
    if app.comparisons and not set(files) <= set(large.within(files[0].parent, ".parquet")):
        raise HistoryUnreadable(f"{files[0].parent} lacks a table: restore it, or run again.")
    queries = ResultQueries(spark, spec, [storage.spark_name(large.name(file)) for file in files])
    queries.parsed = None if exact else queries.parsed
    last = app.comparisons[-1].tables if app.comparisons else {}
    with tuned(queries.spark, rows=sum(cut.rows for cut in last.values())):
        outcomes, problems = _outcomes(queries, app)
        texts = asdict(spec.queries or Queries())
        rows, section = (
            None,
            ResultSection(
                queries={name: text for name, text in texts.items() if text},
                comparisons=len(outcomes),
                expected=outcomes[-1][1].expected if outcomes else 0,
                wrong=0,
                rows=(),
            ),
        )
        if outcomes:
            section["outputs"] = check_outputs(queries, outcomes[0][0])
            if blind := why_blind(section["outputs"], spec):
                raise UsageError(blind)
        if not all(each.differences.isEmpty() for _, each in outcomes):
            rows = _attributed(queries, app, outcomes, suspects).localCheckpoint()
            wrong = rows.where(queries.is_forbidden() & (F.col("kind") != "unfinished"))
            section["wrong"], section["left"], section["wrong_at_ns"] = _totals(wrong)
            shown = wrong if section["wrong"] else rows
            point, case = shown.agg(F.min(F.struct("point", "fault_id"))).collect()[0][0]
            is_first = F.col("fault_id") == case if case else F.col("point") == point
            section["rows"] = first_rows(shown.where(is_first))
            rows = rows.withColumn("topic", F.lit(member.named(spec.input)))
            rows = in_session(spark, rows.select(*WRONG_ROWS_SCHEMA.names))
    if outcomes and not section["expected"]:
        problems.append("The expected result is empty.")
    inputs = sum(last[name].rows for name in spec.inputs if name in last)
    return Results(rows=rows, section=section, inputs=inputs, problems=problems)


def _totals(wrong: DataFrame) -> Row:
    """Return how many rows were wrong, how many of them stayed so, and the times.

    A key may have several rows. Each counts once, however many comparisons found it.
    """
    is_left = F.bool_or(F.col("is_left") | F.col("is_of_start")).alias("is_left")
    found = wrong.groupBy("row", "time_ns").agg(F.count("*").alias("rows"), is_left)
    keys = found.groupBy("row").agg(
        F.max("rows").alias("rows"),
        F.bool_or("is_left").alias("is_left"),
        F.collect_list("time_ns").alias("times"),
    )
    counts = (F.expr(f"coalesce(sum({each}), 0)") for each in ("rows", "if(is_left, rows, 0)"))
    times = F.sort_array(F.array_distinct(F.flatten(F.collect_list("times"))))
    return keys.agg(*counts, times).collect()[0]


def _outcomes(
    queries: ResultQueries, app: AppRecord
) -> tuple[list[tuple[AppCompared, Outcome]], list[str]]:
    """Return the complete comparisons, and the problems of the others."""
    if not app.comparisons or app.comparisons[0].problems:
        return [], ["The baseline did not confirm the queries."]
    control, *later = app.comparisons
    outcomes, problems = [_control(queries, app, control)], list[str]()
    for last in [each for each in later if not each.problems][-1:]:
        queries.read_ahead(last, control)
    for compared in later:
        problems += compared.problems
        try:
            if not compared.problems:
                outcomes.append((compared, queries.compare(compared, control)))
        except UsageError as error:
            problems.append(str(error))
    if app.awaited is None or app.comparisons[-1].time_ns < app.awaited.due_ns:
        problems.append("There was no comparison after the end of the load.")
    return outcomes, list(dict.fromkeys(problems))


def _control(
    queries: ResultQueries, app: AppRecord, control: AppCompared
) -> tuple[AppCompared, Outcome]:
    """Raises UsageError if it differs, even without the inputs that a start may have skipped."""
    problems = []
    for compared in (
        control,
        *([control.from_on(control.early_ends)] if control.early_ends else []),
    ):
        outcome = queries.compare(compared)
        rows = outcome.differences
        result = summary(rows.where(queries.is_forbidden()), outcome.expected, rows)
        problems.append(result.control_problem(compared, app.spec))
        if not problems[-1]:
            return compared, outcome
    raise UsageError(problems[0])


def _attributed(
    queries: ResultQueries,
    app: AppRecord,
    outcomes: Sequence[tuple[AppCompared, Outcome]],
    suspects: Sequence[Suspect],
) -> DataFrame:
    """Return each difference once. Unless it is certain, its kind is "unfinished".

    It is certain if it has lasted for --app-stuck-after. Once one has, the run waits less, and a
    difference is also certain if its row is still wrong in the last comparison.
    """
    times_ns, first_case = [compared.time_ns for compared, _ in outcomes], app.first_case
    points, numbered, earlier = [], [], None
    for number, (compared, outcome) in enumerate(outcomes):
        is_of_start = bool(compared.is_of_start)
        case = _case(
            suspects, first_case.from_ns if first_case and is_of_start else compared.time_ns
        )
        since_ns = times_ns[number - 1] if number and not is_of_start else 0
        points.append(
            (number, since_ns, compared.time_ns, round(compared.still_s * S), *case, is_of_start)
        )
        own = since(queries, outcome.differences, compared, earlier)
        numbered.append(own.withColumn("point", F.lit(number)))
        earlier = earlier if is_of_start else (compared, own)
    rows = union(numbered).join(F.broadcast(frame_of(queries.spark, points, _POINT)), "point")
    same, point = Window.partitionBy("row", "signature"), F.col("point")
    count, first, last = (each(point).over(same) for each in (F.collect_set, F.min, F.max))
    later_ns = F.max("time_ns").over(same) - F.col("time_ns")
    lasted_ns = F.col("still_ns") + F.when(F.size(count) == last - first + 1, later_ns).otherwise(0)
    rows = rows.withColumns(
        {
            "is_new": point == first,
            "has_lasted": lasted_ns >= round(app.spec.stuck_after_s * S),
            "is_overwritten": (point < len(outcomes) - 1)
            & ~F.col("is_of_start")
            & ~F.array_contains(F.collect_set(point).over(Window.partitionBy("row")), point + 1),
            "is_left": F.max(point).over(Window.partitionBy("row")) == len(outcomes) - 1,
        }
    ).where("is_new")
    has_failed = not rows.where(queries.is_forbidden() & F.col("has_lasted")).isEmpty()
    is_certain = F.col("has_lasted") | (F.col("is_left") & F.lit(has_failed))
    rows = rows.withColumns(
        {
            "kind": F.when(queries.is_forbidden() & ~is_certain, "unfinished").otherwise(
                F.col("kind")
            ),
            "read_ns": F.lit(app.read.time_ns if app.read else END_NS).cast("long"),
            "limit_s": F.lit(float(app.spec.stuck_after_s)),
        }
    )
    # A case has two comparisons, and a row that goes wrong in both still counts once.
    is_counted = queries.is_forbidden() & ~F.col("kind").isin("unfinished", UNREADABLE)
    in_case = Window.partitionBy("row", "fault_id", is_counted)
    is_last = (point == F.max(point).over(in_case)) | ~is_counted | F.col("fault_id").isNull()
    return rows.withColumns(
        {"is_last": is_last, "is_reset": F.bool_or("is_reset").over(in_case)}
    ).where("is_last")


def _case(suspects: Sequence[Suspect], at_ns: int) -> tuple[str | None, str | None]:
    own = (each for each in suspects if each.is_case and each.from_ns <= at_ns <= each.to_ns)
    return next(((each.fault_id, each.text) for each in own), (None, None))

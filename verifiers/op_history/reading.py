"""Reads op histories: one Spark job parses the splits of many files."""

import tempfile
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from operator import itemgetter
from pathlib import PurePath
from typing import Any, TypeVar

from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F
from pyspark.sql.types import StructType

from harness.core.errors import EnvironmentBroken
from harness.core.support.grouping import by_key
from verifiers.op_history import pairing, schema
from verifiers.op_history.file_summary import FileSummary, Problem, describe
from verifiers.op_history.formats.converter import convert
from verifiers.op_history.formats.origin import HistoryInput, Origin, files_of
from verifiers.op_history.formats.source import Unreadable
from verifiers.op_history.formats.tool_logs.job import in_driver
from verifiers.op_history.frame_cache import FrameCache
from verifiers.op_history.lags import precomputed_lags, realtime_lags
from verifiers.op_history.splits import SPLITS_SCHEMA, balanced, parse, splits_of
from verifiers.run_folder.schema import MOPS_SCHEMA, OPS_SCHEMA
from verifiers.spark import storage
from verifiers.spark.arrow import frame_of, map_in_arrow
from verifiers.spark.hadoop import reject_unknown
from verifiers.spark.session import is_local

_TASK_ROWS = -1
DRIVER_BYTES = 16 << 20
"""The driver converts tool logs up to this size itself, which is quicker than starting tasks."""

_Task = TypeVar("_Task")
_Result = TypeVar("_Result")


@dataclass(frozen=True, slots=True, kw_only=True)
class OpHistories:
    """Parsed op histories.

    Attributes:
        ops: one row per op (OPS_SCHEMA).
        mops: one row per value sent or polled (MOPS_SCHEMA).
        lags: each process's worst lag, by key (lags.py).
        described: a summary of each file, indexed by the frames' `run` column.
        divided: the valid files that have more than one split.
        kept: the cached frames and their scratch folder.
    """

    ops: DataFrame
    mops: DataFrame
    lags: DataFrame
    described: tuple[FileSummary, ...]
    divided: Sequence[int]
    kept: FrameCache

    def close(self) -> None:
        """Free memory and disk; the frames cannot be used afterwards."""
        self.kept.close()


def read_histories(
    spark: SparkSession, paths: Sequence[HistoryInput], *, exact: bool = False
) -> OpHistories:
    """Parse op histories in one job. The frames' `run` is the index in `paths`.

    `paths` are paths or URIs that the workers can also open. Other formats than JSON lines are
    converted first. An unreadable or invalid file does not affect the others: its summary has the
    problems, and its ops are left out. `exact` reads no lines in bulk.
    """
    with FrameCache() as kept:
        names = [storage.name_of(files_of(path)[0]) for path in paths]
        scratch = _scratch(spark, [name for name in names if _is_shared_file(name)])
        kept.callback(storage.remove, scratch)
        unreadable: dict[int, Problem] = {}
        origins: dict[int, Origin | None] = {}
        splits = []
        for run, path in enumerate(paths):
            try:
                files, origins[run] = _for_tasks(spark, path, storage.join(scratch, f"{run}.jsonl"))
            except Unreadable as error:
                unreadable[run] = error.problem
            else:
                splits += splits_of(run, *files)
        cores = spark.sparkContext.defaultParallelism
        table = frame_of(spark, balanced(splits, cores), SPLITS_SCHEMA)
        parse_splits = partial(parse, scratch, exact=exact)
        parsed = kept.keep(map_in_arrow(table, parse_splits, schema.PARSED_SCHEMA))
        paired = pairing.paired_events(parsed) if any(split.begin for split in splits) else None
        by_run = _summary_rows(parsed, paired)
        described = tuple(
            FileSummary(
                path=PurePath(files_of(path)[0]), problems=(unreadable[run],), problem_count=1
            )
            if run in unreadable
            else describe(PurePath(files_of(path)[0]), by_run.get(run, []), origins[run])
            for run, path in enumerate(paths)
        )
        invalid = [run for run, history in enumerate(described) if history.problems]

        def of_valid_files(frame: DataFrame) -> DataFrame:
            return frame.where(~F.col("run").isin(invalid)) if invalid else frame

        written = by_run.get(_TASK_ROWS, [])
        ops = of_valid_files(_written(spark, written, "ops", OPS_SCHEMA))
        mops = of_valid_files(_written(spark, written, "mops", MOPS_SCHEMA))
        if paired is not None:
            events = of_valid_files(paired)
            # These few rows have a long plan, which would become part of every checker's plan.
            other_ops = kept.keep(pairing.other_ops(events))
            other_mops = kept.keep(pairing.other_mops(mops, of_valid_files(parsed), events))
            ops = ops.unionByName(other_ops)
            mops = mops.where(F.col("invoked").isNotNull()).unionByName(other_mops)
        lags = precomputed_lags(of_valid_files(parsed))
        divided = [
            run
            for run, history in enumerate(described)
            if history.suspects is None and not history.problems
        ]
        if divided:
            among = F.col("run").isin(divided)
            lags = lags.unionByName(realtime_lags(ops.where(among), mops.where(among)))
        return OpHistories(
            ops=ops,
            mops=mops,
            lags=lags,
            described=described,
            divided=divided,
            kept=kept.pop_all(),
        )


def _scratch(spark: SparkSession, names: Sequence[str]) -> str:
    """Create a folder that all workers can access, and return its name."""
    beside = tempfile.gettempdir()
    if names and not is_local(spark):
        # Other machines can read the histories, so they can read a folder beside them.
        beside = names[0].rpartition("/")[0]
        reject_unknown(spark, beside)
    folder = storage.unused(beside, ".kafka-chaos-ops", "")
    try:
        storage.make_folder(folder)
    except OSError as error:
        raise EnvironmentBroken(
            f"Cannot write to {beside} ({error.strerror or error}): the verifier stores the "
            "parsed histories there."
        ) from error
    return folder


def _summary_rows(parsed: DataFrame, paired: DataFrame | None) -> Mapping[int, list[Any]]:
    """Run the parsing job, and return the summary rows of each file."""
    described = parsed.where(F.col("row").isin(schema.SPLIT, schema.FILE)).select(
        *pairing.SUMMARY_COLUMNS
    )
    if paired is not None:
        described = described.unionByName(
            pairing.pairing_problems(paired).select(*pairing.SUMMARY_COLUMNS)
        ).unionByName(pairing.counts(parsed, paired))
    return by_key(described.collect(), itemgetter("run"))


def _written(spark: SparkSession, rows: Sequence[Any], kind: str, schema: StructType) -> DataFrame:
    """Read the "ops" or "mops" files that the tasks reported in their FILE rows."""
    files = sorted(storage.spark_name(row["error"]) for row in rows if row["kind"] == kind)
    return spark.read.schema(schema).parquet(*files) if files else frame_of(spark, [], schema)


def _is_shared_file(name: str) -> bool:
    try:
        return storage.opens_in_tasks(name) and storage.kind_of(name) == "file"
    except OSError:
        return False


def _for_tasks(
    spark: SparkSession, history: HistoryInput, copy: str
) -> tuple[Sequence[str], Origin | None]:
    """Return files of JSON lines that tasks can open: the input itself, or `copy` and others."""
    names = [storage.name_of(file) for file in files_of(history)]
    name = names[0]
    if not storage.opens_in_tasks(name) and not is_local(spark):
        words = "cannot be read by cluster workers, which only support hdfs, s3 and shared disks"
        raise Unreadable(Problem(line=None, words=words))
    is_large = (
        all(map(_is_shared_file, names)) and sum(map(storage.size_bytes, names)) > DRIVER_BYTES
    )
    if origin := convert(history, copy, partial(_in_spark, spark) if is_large else in_driver):
        return origin.pieces or [copy], origin
    if storage.opens_in_tasks(name):
        return [name], None
    with storage.local_copy(name) as fetched:
        storage.put(fetched, copy)
    return [copy], None


def _in_spark(
    spark: SparkSession, function: Callable[[_Task], _Result], tasks: Sequence[_Task]
) -> list[_Result]:
    """Apply a function in Spark tasks. Raises the first Unreadable that one of them raised."""

    def attempt(task: _Task) -> _Result | Unreadable:
        try:
            return function(task)
        except Unreadable as error:
            return error

    results = []
    for result in spark.sparkContext.parallelize(tasks, len(tasks)).map(attempt).collect():
        if isinstance(result, Unreadable):
            raise result
        results.append(result)
    return results

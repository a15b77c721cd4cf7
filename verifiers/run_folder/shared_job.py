"""Several runs in one Spark job: unique keys for each run, and mapping results back to runs.

Two runs may both have a topic `orders` and a process 3. In a shared job, the topic of run 7 becomes
`7/orders`, and each run's processes are offset by a base. Kafka topic names have no slash and no
process number reaches a base, so every frame keyed by topic or process is also keyed by run, and
checkers need not know. Offsets and values are keys only together with a topic.

A run verified alone keeps its names. Cluster-wide rows have an empty topic, which becomes null.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from verifiers.facts.history.recorded import PROCESS_BITS
from verifiers.run_folder.folder import RunInput
from verifiers.run_folder.large_files import LargeFiles
from verifiers.spark import storage

MEMBER = "member"
"""The column that holds a run's number in the job."""

_SEPARATOR = "/"
_PROCESS_FACTS = (
    "producer",
    "other_producer",
    "sent_by",
    "reader",
    "last_reader",
    "given_to",
    "after_process",
    "committed_by",
)
_NAMED_FACTS = ("group", "segment")
"""The detail keys that hold a process number, and those that hold a prefixed name."""


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class JobRun:
    """One run of a job. `span` is above every process number in the job; 0 for a single run."""

    run: RunInput
    number: int = 0
    span: int = 0

    @property
    def base(self) -> int:
        """The offset of this run's process numbers."""
        return (self.number + 1) * self.span

    def named(self, name: str) -> str:
        """Return the job-wide name of one of this run's topics, groups or files."""
        return f"{self.number}{_SEPARATOR}{name}" if self.span else name

    def own(self, name: str) -> str:
        """Return the original name of a topic, group or file."""
        return name.partition(_SEPARATOR)[2] if self.span else name

    def numbered(self, process: int) -> int:
        """Return the job-wide number of one of this run's processes."""
        return self.base + process


def homes_of(members: Iterable[JobRun]) -> dict[str, str]:
    """Return the storage folder of each run's segments, by the run's name prefix."""
    return {member.named(""): LargeFiles.of(member.run.path).segments_home for member in members}


def name_in(homes: Mapping[str, str], file: str) -> str:
    """Return the storage name of a segment, given its job-wide path."""
    prefix = "" if "" in homes else file[: file.index(_SEPARATOR) + 1]
    return storage.join(homes[prefix], file.removeprefix(prefix))


def span_of(processes: int) -> int:
    """Return the span for runs whose process numbers are all below `processes`."""
    return 1 << max(0, processes - 1).bit_length()


def max_runs(span: int) -> int:
    """Return how many runs with this span fit in one job."""
    return (1 << PROCESS_BITS) // span - 1


def number_of(name: str) -> int:
    """Return the run number in a job-wide topic name."""
    number, separator, _ = name.partition(_SEPARATOR)
    return int(number) if separator else 0


def number_column(topic: Column | str, members: Sequence[JobRun]) -> Column:
    """Return the run number in a job-wide topic name, as a column."""
    if len(members) == 1:
        return F.lit(members[0].number)
    return F.substring_index(topic, _SEPARATOR, 1).cast("int")


def number_by_process(members: Sequence[JobRun]) -> Column:
    """Return the run number from the `process` column, for rows without a topic."""
    span = members[0].span
    return F.floor(F.col("process") / span).cast("int") - 1 if span else F.lit(members[0].number)


def assigned_to_members(rows: DataFrame, members: Sequence[JobRun]) -> DataFrame:
    """Restore the original names in a frame, and add MEMBER as its first column.

    It must have a `topic` column. `process`, `segment` and `detail` are restored if present.
    """
    span = members[0].span
    if not span:
        alone = rows.withColumn("topic", F.nullif("topic", F.lit("")))
        return alone.select(F.lit(members[0].number).alias(MEMBER), "*")
    number = number_column("topic", members)
    if "process" in rows.columns:
        number = F.coalesce(number, number_by_process(members))

    # This needs a projection of its own: inside a lambda Spark would take the renamed topic.
    numbered = rows.select(number.alias(MEMBER), "*")
    base = (F.col(MEMBER) + 1) * span

    def of_process(process: Column) -> Column:
        # A process that is part of a value keeps the number that it has in its run.
        return F.when(process >= span, process - base).otherwise(process)

    def fact(name: Column, text: Column) -> Column:
        process = of_process(text.cast("long")).cast("string")
        return (
            F.when(name.isin(*_PROCESS_FACTS), process)
            .when(name.isin(*_NAMED_FACTS), _without_prefix(text))
            .otherwise(text)
        )

    own = {
        "topic": lambda: F.nullif(_without_prefix(F.col("topic")), F.lit("")),
        "segment": lambda: _without_prefix(F.col("segment")),
        "process": lambda: of_process(F.col("process")).cast("int"),
        "detail": lambda: F.transform_values("detail", fact),
    }
    columns = [own[name]().alias(name) if name in own else F.col(name) for name in rows.columns]
    return numbered.select(MEMBER, *columns)


def _without_prefix(name: Column) -> Column:
    return F.substr(name, F.locate(_SEPARATOR, name) + 1)

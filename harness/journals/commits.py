"""commits.jsonl: the offsets that `age_coordinators` committed and read back."""

from collections.abc import Mapping
from dataclasses import dataclass

from harness.journals.files import LinesFile
from harness.journals.records import optional


@dataclass(frozen=True, slots=True, kw_only=True)
class ProbedCommit:
    """One commit, and the read that followed its acknowledgement on the same connection.

    A group's commits are sequential, and their offsets increase.

    Attributes:
        time_ns: when the response arrived, or the request was abandoned.
        error_code: 0 if it was acknowledged; None without a response.
        fetched: the group's offsets by partition, -1 if it has none; None if the read failed.
    """

    group: str
    topic: str
    partition: int
    offset: int
    time_ns: int
    error_code: int | None = None
    fetched: Mapping[str, int] | None = optional()
    fetched_ns: int | None = optional()


PROBED_COMMITS = LinesFile("commits.jsonl", "an offset commit", (ProbedCommit,))

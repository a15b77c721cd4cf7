"""lab.jsonl: what the script of a claim did and observed."""

import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Literal

from harness.journals.files import LinesFile


@dataclass(frozen=True, slots=True, kw_only=True)
class LabNote:
    time_ns: int = field(default_factory=time.monotonic_ns)


@dataclass(frozen=True, slots=True, kw_only=True)
class BatchNote(LabNote):
    """The outcomes of a batch, as runs of consecutive values.

    An entry of `ok` has the first value, the first offset (None with acks=0) and the count. One of
    `fail` or `info` has the first value and the count.
    """

    event: Literal["batch"] = "batch"
    name: str
    begun_ns: int | None = None
    ok: tuple[tuple[int, int | None, int], ...] = ()
    fail: tuple[tuple[int, int], ...] = ()
    info: tuple[tuple[int, int], ...] = ()
    errors: Mapping[str, int] = field(default_factory=dict)

    @property
    def counts(self) -> tuple[int, int, int]:
        """The numbers of acknowledged, unknown and failed records."""
        ok, info, fail = (sum(run[-1] for run in runs) for runs in (self.ok, self.info, self.fail))
        return ok, info, fail


@dataclass(frozen=True, slots=True, kw_only=True)
class FactNote(LabNote):
    """An observed JSON value. A name may repeat."""

    event: Literal["fact"] = "fact"
    name: str
    value: Any = None


@dataclass(frozen=True, slots=True, kw_only=True)
class WaitNote(LabNote):
    event: Literal["wait"] = "wait"
    what: str
    begun_ns: int | None = None
    met: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class UnmetNote(LabNote):
    """A precondition failed, so the claim is UNKNOWN."""

    event: Literal["unmet"] = "unmet"
    what: str


@dataclass(frozen=True, slots=True, kw_only=True)
class LeftDownNote(LabNote):
    """The script leaves these brokers down on purpose."""

    event: Literal["left"] = "left"
    brokers: tuple[int, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberNote(LabNote):
    event: Literal["killed", "stopped"]
    group: str
    process: int


LAB_NOTES = LinesFile[LabNote](
    "lab.jsonl",
    "a note of a script",
    (BatchNote, FactNote, WaitNote, UnmetNote, LeftDownNote, MemberNote),
    tag="event",
)

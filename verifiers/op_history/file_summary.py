"""Summary of a parsed op history file: its counts, format errors and suspect keys."""

import json
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import accumulate
from operator import itemgetter
from pathlib import PurePath
from typing import Any

from verifiers.op_history.formats.origin import Origin
from verifiers.op_history.schema import COUNT, PROBLEM, SPLIT


@dataclass(frozen=True, slots=True, kw_only=True)
class Problem:
    """A format error. `line` is 1-based, or None if the error concerns the whole file.

    `file` is set if the history consists of several files.
    """

    line: int | None
    words: str
    file: str | None = None

    def to_json(self) -> dict[str, Any]:
        return {"line": self.line, "words": self.words} | ({"file": self.file} if self.file else {})


@dataclass(frozen=True, slots=True, kw_only=True)
class FileSummary:
    """Summary of one parsed file.

    Attributes:
        path: the file. For a URI, only the last component is meaningful.
        problems: format errors by line, at most 8 per split. If there are any, the file's ops are
            excluded from the DataFrames.
        problem_count: number of lines with an error.
        counts: completed ops ("op") and their values ("send", "poll"), by completion type.
        open: number of ops that never completed.
        pending: number of values that those ops may have sent.
        suspects: keys that screening did not clear, each with a flag that is true if the key is
            suspect only under `ww_deps`. A key of None means all keys. None if the file has several
            splits and so was not screened during parsing.
        absent: the index, key, first offset and end offset of each range of an `absent` event.
    """

    path: PurePath
    problems: tuple[Problem, ...] = ()
    problem_count: int = 0
    lines: int = 0
    counts: Mapping[tuple[str, str], int] = field(default_factory=dict)
    open: int = 0
    pending: int = 0
    suspects: tuple[tuple[str | None, bool], ...] | None = None
    absent: tuple[tuple[int, str, int, int | None], ...] = ()
    origin: Origin = field(default_factory=Origin)

    @property
    def indeterminate(self) -> int:
        """Number of values that ops of unknown outcome may have sent."""
        return self.counts.get(("send", "info"), 0) + self.pending


def describe(path: PurePath, rows: Sequence[Any], origin: Origin | None = None) -> FileSummary:
    """Combine the rows of a file's splits (`pairing.SUMMARY_COLUMNS`) into a summary."""
    origin = origin or Origin()
    ordered = sorted((row for row in rows if row["row"] == SPLIT), key=itemgetter("split"))
    splits = [json.loads(row["error"]) for row in ordered]
    lines = list(accumulate((split["lines"] for split in splits), initial=0))
    unpaired = [row for row in rows if row["row"] == PROBLEM]
    problems = [
        Problem(line=lines[row["split"]] + row["line"] + 1, words=row["error"]) for row in unpaired
    ]
    problem_counts = {row["split"]: 1 for row in unpaired}
    key_kinds: list[tuple[int, str]] = []
    counted = [row for row in rows if row["row"] == COUNT]
    counts = Counter({(row["kind"], row["type"]): row["value"] for row in counted})
    last = -1
    for number, split in enumerate(splits):
        first_line = lines[number] + 1
        problems += [
            Problem(line=first_line + line, words=message) for line, message in split["problems"]
        ]
        problem_counts[number] = max(problem_counts.get(number, 0), split["problem_count"])
        key_kinds += [(first_line + line, kind) for kind, line in split["keys"].items()]
        counts.update({(what, kind): count for what, kind, count in split["counts"]})
        if split["first"] is None:
            continue
        if split["first"] <= last:
            message = f"has index {split['first']} after {last}: indices must increase"
            problems.append(Problem(line=first_line, words=message))
        last = split["last"]
    problems = [replace(p, line=p.line and origin.line_of(p.line)) for p in problems]
    problems += _mixed_keys((origin.line_of(line), kind) for line, kind in key_kinds)
    return FileSummary(
        path=path,
        problems=tuple(sorted(problems, key=lambda problem: problem.line or 0)),
        problem_count=max(sum(problem_counts.values()), len(problems)),
        lines=lines[-1] if origin.lines is None else origin.lines,
        origin=origin,
        open=counts.pop(("open", "info"), 0),
        pending=counts.pop(("pending", "info"), 0),
        counts=counts,
        absent=tuple(tuple(entry) for split in splits for entry in split.get("absent", ())),
        suspects=_suspects(splits),
    )


def _suspects(splits: Sequence[Any]) -> tuple[tuple[str | None, bool], ...] | None:
    if len(splits) > 1 and not all("suspects" in split for split in splits):
        return None
    found = (each for split in splits for each in split.get("suspects", ()))
    return tuple(dict.fromkeys((key, by_order_only) for key, by_order_only in found))


def _mixed_keys(key_kinds: Iterable[tuple[int, str]]) -> list[Problem]:
    first: dict[str, int] = {}
    for line, kind in sorted(key_kinds):
        first.setdefault(kind, line)
    if len(first) < 2:
        return []
    (other, before), (kind, line) = first.items()
    name = {"int": "integers", "str": "strings"}
    message = (
        f"has keys that are {name[kind]}, and line {before} has keys that are {name[other]}: "
        "all keys of a history must have the same type"
    )
    return [Problem(line=line, words=message)]

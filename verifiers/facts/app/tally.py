"""Counts one task's joined ids, and selects those that suspects.py needs."""

from collections.abc import Mapping
from dataclasses import dataclass

import numpy as np
import pyarrow as pa

from harness.core.app import KEYS
from verifiers.facts.app.arrays import NULL, TYPES, Columns
from verifiers.facts.scanning.scan import Flags, Numbers

_FINEST_NS = 100_000
_DIGITS = 3


@dataclass(frozen=True, slots=True, kw_only=True)
class Expected:
    """What is required of the ids of one input topic.

    Attributes:
        ready_ns: only later inputs are tested.
        rule: bit sets of outputs. An input must reach one output of each.
        outputs: the bit of each output, by name.
    """

    ready_ns: int
    rule: tuple[int, ...]
    outputs: Mapping[str, int]


@dataclass(frozen=True, slots=True, kw_only=True)
class Tally:
    """The counts of some ids of one topic.

    Attributes:
        latencies: `count_all` by time `bin` and `ns`, which has three significant digits.
        gaps: the positions of the tested inputs that have not arrived, by partition.
    """

    totals: Mapping[str, int]
    by_output: Mapping[str, int]
    latencies: pa.Table
    gaps: Mapping[int, Numbers]


def _flags(ids: Columns, expected: Expected) -> dict[str, Flags]:
    """The conditions are those of suspects.py."""
    copies, invoke_ns = ids["copies"], ids["invoke_ns"]
    tested = (copies > 0) & (invoke_ns != NULL) & (invoke_ns > expected.ready_ns)
    met = [ids["final_in"] & bits != 0 for bits in expected.rule]
    return {
        "tested": tested,
        "arrived": np.logical_and.reduce([tested, *met]),
        "repeated": ids["repeats"] > np.maximum(copies, 1),
        "phantoms": (ids["outcome"] >= TYPES.index("fail")) & (copies == 0) & (ids["outputs"] > 0),
        "lost_by_kafka": (ids["outcome"] == TYPES.index("ok")) & (copies == 0),
    }


def tally(ids: Columns, expected: Expected, bin_ns: int) -> Tally:
    flags = _flags(ids, expected)
    tested = flags["tested"]
    is_timed, is_gap = tested & (ids["first_ns"] != NULL), tested & ~flags["arrived"]
    first_ns = ids["first_ns"][is_timed]
    took_ns = first_ns - ids["invoke_ns"][is_timed]
    digits = np.log10(np.maximum(took_ns, 1)).astype(np.int64) + 1
    step_ns = np.maximum(10 ** np.maximum(digits - _DIGITS, 0), _FINEST_NS)
    rounded_ns = (took_ns + step_ns // 2) // step_ns * step_ns
    cells = pa.table({"bin": first_ns // bin_ns, "ns": rounded_ns})
    partition, position = ids["partition"][is_gap], ids["position"][is_gap]
    return Tally(
        totals={name: int(flag.sum()) for name, flag in flags.items()},
        by_output={
            name: int((tested & (ids["final_in"] & bit != 0)).sum())
            for name, bit in expected.outputs.items()
        },
        latencies=cells.group_by(["bin", "ns"], use_threads=False).aggregate([([], "count_all")]),
        gaps={int(each): position[partition == each] for each in np.unique(partition)},
    )


def suspects_in(ids: Columns, expected: Expected, gaps: Mapping[int, Numbers]) -> Flags:
    """Flag the violations, each key's newest output, and the last output before each gap.

    `gaps` are those of all tasks.
    """
    flags, position = _flags(ids, expected), ids["position"]
    wanted = flags["repeated"] | flags["phantoms"] | (flags["tested"] & ~flags["arrived"])
    is_placed = position != NULL
    for bits in expected.rule:
        reached = is_placed & ((ids["final_in"] | ids["seen_in"]) & bits != 0)
        newest = np.full(KEYS, -1)
        np.maximum.at(newest, ids["key"][reached], position[reached])
        wanted |= reached & (position == newest[ids["key"]])
    was_seen = is_placed & (ids["first_ns"] != NULL)
    for partition, positions in gaps.items():
        seen = np.flatnonzero(was_seen & (ids["partition"] == partition))
        seen = seen[np.argsort(position[seen], kind="stable")]
        before = np.searchsorted(position[seen], positions, "right") - 1
        wanted[seen[before[before >= 0]]] = True
    return wanted


def routes_in(ids: Columns, from_ns: int, until_ns: int) -> list[int]:
    """Return the distinct sets of outputs that the inputs of an interval have reached."""
    invoke_ns = ids["invoke_ns"]
    rows = (invoke_ns != NULL) & (from_ns <= invoke_ns) & (invoke_ns <= until_ns)
    return list(np.unique((ids["final_in"] | ids["seen_in"])[rows]).tolist())

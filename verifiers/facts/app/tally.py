"""Counts one task's joined ids, and selects those that suspects.py needs."""

from collections.abc import Mapping
from dataclasses import dataclass

import numpy as np
import pyarrow as pa

from harness.core.app.model import KEYS
from harness.core.app.stages import MAX_STAGES
from verifiers.facts.app import stages
from verifiers.facts.app.arrays import NULL, TYPES, Columns
from verifiers.facts.app.branches import BranchRule
from verifiers.facts.scanning.scan import Flags, Numbers

_FINEST_NS = 100_000
_DIGITS = 3


@dataclass(frozen=True, slots=True, kw_only=True)
class Expected:
    """What is required of the ids of one input topic.

    Attributes:
        ready_ns, begun: the inputs that were sent later are tested, and so are those from the
            position in each partition at which the program had begun.
        rule: bit sets of outputs. An input must reach one output of each.
        branch_rules: what an input must also reach within a pipeline.
        alternatives: bit sets of outputs. An input may reach only one output of each.
        divided: those of each of the `alternatives` that are known to exclude each other.
        outputs: the bit of each output, by name.
        is_spread: its keys do not repeat, so any later input of the partition overtakes one.
    """

    ready_ns: int
    begun: Mapping[int, int]
    rule: tuple[int, ...]
    branch_rules: tuple[BranchRule, ...]
    alternatives: tuple[int, ...]
    divided: tuple[int, ...]
    outputs: Mapping[str, int]
    is_spread: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Start:
    """What some ids of one topic show of the program's start.

    Attributes:
        begun: by partition, the first position that has reached any output.
        first_ns: the earliest acknowledgement of an input that has.
        routes: the distinct sets of outputs that the inputs of the baseline have reached.
        counts: in a pipeline, their distinct columns of `stages.counts_of`.
    """

    begun: Mapping[int, int]
    first_ns: int
    routes: list[int]
    counts: list[list[int]]


@dataclass(frozen=True, slots=True, kw_only=True)
class Tally:
    """The counts of some ids of one topic.

    Attributes:
        by_stage: of the tested inputs, by the column entered, left or added, and a stage.
        latencies: `count_all` by time `bin` and `ns`, which has three significant digits.
        gaps: the positions of the tested inputs that have not arrived, by partition.
    """

    totals: Mapping[str, int]
    by_stage: Mapping[tuple[str, int], int]
    by_output: Mapping[str, int]
    latencies: pa.Table
    gaps: Mapping[int, Numbers]


def _places(ids: Columns) -> Numbers:
    return ids["final_in"] | ids.get("passed", 0)


def _flags(ids: Columns, expected: Expected) -> dict[str, Flags]:
    """The conditions are those of suspects.py."""
    copies, invoke_ns = ids["copies"], ids["invoke_ns"]
    is_late = invoke_ns > expected.ready_ns
    early = np.flatnonzero(~is_late)
    begun = [expected.begun.get(partition, NULL) for partition in ids["partition"][early].tolist()]
    is_late[early] = ids["position"][early] >= np.array(begun, np.int64)
    tested = (copies > 0) & (invoke_ns != NULL) & is_late
    repeated = ids["repeats"] > np.maximum(copies, 1)
    for bits in expected.alternatives:
        reached = ids["final_in"] & bits
        repeated |= (reached & (reached - 1) != 0) & (copies <= 1)
    is_removed = np.zeros_like(repeated)
    if "final_repeats" in ids:
        is_removed = (ids["repeated_by"] != NULL) & (ids["final_repeats"] <= np.maximum(copies, 1))
    met = [ids["final_in"] & bits != 0 for bits in expected.rule]
    for rule in expected.branch_rules:
        met.append((ids["entered"] & rule.given == 0) | (_places(ids) & rule.bits != 0))
    return {
        "tested": tested,
        "arrived": np.logical_and.reduce([tested, *met]),
        "repeated": repeated,
        "repeated_at_end": repeated & ~is_removed,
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
        by_stage={
            (name, number): int((ids[name][tested] >> number & 1).sum())
            for name in ids.keys() & {"entered", "left", "added"}
            for number in range(MAX_STAGES)
        },
        by_output={
            name: int((tested & (ids["final_in"] & bit != 0)).sum())
            for name, bit in expected.outputs.items()
        },
        latencies=cells.group_by(["bin", "ns"], use_threads=False).aggregate([([], "count_all")]),
        gaps={int(each): position[partition == each] for each in np.unique(partition)},
    )


def suspects_in(ids: Columns, expected: Expected, gaps: Mapping[int, Numbers]) -> Flags:
    """Flag the violations, each ordering key's newest output, and the outputs around each gap.

    `gaps` are those of all tasks.
    """
    flags, position = _flags(ids, expected), ids["position"]
    wanted = flags["repeated"] | flags["phantoms"] | (flags["tested"] & ~flags["arrived"])
    is_placed, ordering_key = position != NULL, ids["partition" if expected.is_spread else "key"]
    for bits in (*expected.rule, *(rule.bits for rule in expected.branch_rules)):
        reached = is_placed & ((_places(ids) | ids["seen_in"]) & bits != 0)
        newest = np.full(KEYS, -1)
        np.maximum.at(newest, ordering_key[reached], position[reached])
        wanted[reached] |= position[reached] == newest[ordering_key[reached]]
    was_seen = is_placed & (ids["first_ns"] != NULL)
    for partition, positions in gaps.items():
        seen = np.flatnonzero(was_seen & (ids["partition"] == partition))
        seen = seen[np.argsort(position[seen], kind="stable")]
        before = np.searchsorted(position[seen], positions, "right") - 1
        around = np.concatenate([before, before + 1])
        wanted[seen[around[(around >= 0) & (around < len(seen))]]] = True
    return wanted


def start_of(ids: Columns, from_ns: int, until_ns: int) -> Start:
    """The baseline is the inputs that were sent in an interval."""
    invoke_ns, routes = ids["invoke_ns"], ids["final_in"] | ids["seen_in"]
    is_control = (invoke_ns != NULL) & (from_ns <= invoke_ns) & (invoke_ns <= until_ns)
    # The baseline follows the start, so later inputs cannot be the first of their partition.
    reached = (routes != 0) & (ids["position"] != NULL) & (invoke_ns <= until_ns)
    partition, position = ids["partition"][reached], ids["position"][reached]
    counts = stages.counts_of(ids)[:, is_control & (ids["copies"] == 1)]
    return Start(
        begun={int(each): int(position[partition == each].min()) for each in np.unique(partition)},
        first_ns=int(ids["complete_ns"][reached].min(initial=NULL)),
        routes=np.unique(routes[is_control]).tolist(),
        counts=np.unique(counts.T, axis=0).tolist() if "passed" in ids else [],
    )

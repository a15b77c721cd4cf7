"""Screening: a fast pass that clears the keys of an op history that cannot have an anomaly.

Most keys are correct, and a few array passes can prove it without the joins that the checkers need.
No checker finds anything in a cleared key; a suspect key may still be correct. A key is suspect if
it has:

- a value that several ops sent, that no op sent, or that a failed op sent and an OK op polled;
- a value that no OK op polled, although an OK op sent it, or an INFO op sent it and it is in the
  log (this covers every lost or unseen value);
- an offset with two values, or a value at two offsets;
- an op that polled its own send, or a send with a later logical time (`edges.place_of`). Without
  these, every edge points forward and no cycle passes through the key;
- an out-of-order step (order_steps.py). Between two ops the process may have released the key,
  which only its assigns show, so these steps are returned individually.

A file with one split is screened by the worker that parses it (`suspects_of`). For longer files,
Spark groups the rows by key first (`screened`).
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from operator import itemgetter
from typing import Final

import numpy as np
import numpy.typing as npt
import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql.pandas.types import to_arrow_schema
from pyspark.sql.types import StructType

from harness.core.support.grouping import by_key
from verifiers.facts.cycles.arrays import Longs, changes, longs, numbered
from verifiers.facts.cycles.row_groups import whole_groups
from verifiers.spark.columns import INT, LONG, TEXT, declared, struct

OK: Final = 0
INFO: Final = 1
FAIL: Final = 2
SEND: Final = 0
POLL: Final = 1

_TOGETHER = 500_000
_MAX_ROWS = 4_000_000
"""A key with more rows is suspect without screening: it would have to fit in a worker's memory."""
_MAX_STEPS = 1_000
"""A key with more out-of-order steps is suspect regardless of assigns."""

_op_of = itemgetter("op")
KEY_SCHEMA = declared(run=INT, key=TEXT)
SUSPECT_SCHEMA = StructType(
    [*KEY_SCHEMA.fields, *struct(process=LONG, before_op=LONG, op=LONG).fields]
)


def screened(batches: Iterator[pa.RecordBatch], *, ww_deps: bool) -> Iterator[pa.RecordBatch]:
    """Yield the suspect keys (SUSPECT_SCHEMA). Runs on the executors.

    Args:
        batches: sent and polled values, grouped by key. Columns: run, key, op, process, offset,
            value, place, position, type (OK, INFO, FAIL) and kind (SEND, POLL).
        ww_deps: whether a key's writers must also follow its log order.

    Returns:
        For a definite suspect, one row with only run and key. For other keys, one row (process,
            before_op, op) per step between two ops that is out of order unless the process released
            the key in between.
    """
    for table in whole_groups(batches, ("run", "key"), rows=_TOGETHER, most=_MAX_ROWS):
        if table.num_rows:
            found = _suspect_rows(table, ww_deps=ww_deps)
            if found.num_rows:
                yield from found.to_batches()


def suspects_of(ops: pa.Table, mops: pa.Table) -> list[tuple[str, bool]]:
    """Screen a complete history (OPS_SCHEMA, MOPS_SCHEMA).

    Returns:
        Each suspect key, and whether it is suspect only under `ww_deps`.
    """
    if not mops.num_rows:
        return []
    keys, group = _numbered(mops["key"])
    early = pc.or_(
        pc.equal(mops["f"], "send"),
        pc.and_(pc.equal(mops["f"], "txn"), pc.not_equal(mops["type"], "ok")),
    )
    coded = {
        "place": pc.if_else(early, mops["invoked"], mops["op"]),
        "type": pc.index_in(mops["type"], pa.array(["ok", "info", "fail"])),
        "kind": pc.index_in(mops["kind"], pa.array(["send", "poll"])),
    }
    plain = {name: mops[name] for name in ("op", "process", "offset", "value", "position")}
    screening = _Screening(pa.table({**plain, **coded}), group)
    suspected = screening.suspected.copy()
    releases = pc.and_(
        pc.is_in(ops["f"], pa.array(["assign", "subscribe"])), pc.not_equal(ops["type"], "fail")
    )
    assigns = ops.filter(releases).select(["process", "op", "keys"]).sort_by("op").to_pylist()
    by_process = by_key(assigns, itemgetter("process"))
    names = keys.to_pylist()
    step_group, steps = screening.steps
    for at, process, before, op in zip(step_group.tolist(), *steps.tolist(), strict=True):
        if suspected[at]:
            continue
        own_assigns = by_process.get(process, [])
        between = own_assigns[
            bisect_left(own_assigns, before, key=_op_of) : bisect_right(own_assigns, op, key=_op_of)
        ]
        suspected[at] = all(names[at] in assign["keys"] for assign in between)
    definite = [(names[at], False) for at in np.flatnonzero(suspected)]
    return definite + [
        (names[at], True) for at in np.flatnonzero(screening.against_log_order & ~suspected)
    ]


def _numbered(texts: pa.ChunkedArray) -> tuple[pa.Array, Longs]:
    """Return the distinct strings, and each row's index into them."""
    encoded = texts.combine_chunks().dictionary_encode()
    return encoded.dictionary, np.asarray(encoded.indices.to_numpy(), np.int64)


def _suspect_rows(table: pa.Table, *, ww_deps: bool) -> pa.Table:
    _, key = _numbered(table["key"])
    begins = changes(longs(table, "run"), key)
    group = np.cumsum(begins) - 1
    first = np.flatnonzero(begins)
    if table.num_rows >= _MAX_ROWS and len(first) == 1:
        suspected, steps = np.ones(1, np.bool_), np.empty((3, 0), np.int64)
        step_group = np.empty(0, np.int64)
    else:
        screening = _Screening(table, np.asarray(group, np.int64))
        suspected = (
            screening.suspected | screening.against_log_order if ww_deps else screening.suspected
        )
        step_group, steps = screening.steps
        step_group, steps = step_group[~suspected[step_group]], steps[:, ~suspected[step_group]]
    certain = np.flatnonzero(suspected)
    nulls = pa.nulls(len(certain), pa.int64())
    at = pa.array(np.concatenate([first[certain], first[step_group]]))
    keys = table.select(["run", "key"]).take(at)
    columns = [pa.chunked_array([nulls, pa.array(column)]) for column in steps]
    return pa.table([*keys.columns, *columns], schema=to_arrow_schema(SUSPECT_SCHEMA))


class _Screening:
    """Screens several groups (keys) at once. Each check can only add suspects.

    Args:
        rows: sent and polled values, in the input columns of `screened`.
        group: the 0-based group number of each row.

    Attributes:
        suspected: per group, whether it is a definite suspect.
        against_log_order: per group, whether the order of its writers differs from the log order.
        steps: steps between two ops of a process that may be out of order, as an array of groups
            and a matrix of process, previous op and op.
    """

    def __init__(self, rows: pa.Table, group: Longs) -> None:
        self._group, self._op, self._place = group, longs(rows, "op"), longs(rows, "place")
        self._type = longs(rows, "type")
        groups = int(group.max()) + 1
        self.suspected = np.zeros(groups, np.bool_)
        self.against_log_order = np.zeros(groups, np.bool_)
        self._is_send = longs(rows, "kind") == SEND
        self._is_poll = ~self._is_send
        # Number the distinct values, in ascending group order.
        self._value_id, self._by_value, first = numbered(longs(rows, "value"), group)
        self._group_of = group[first]
        self._writer = self._writers()
        index = self._indices(longs(rows, "offset"))
        self._check_outcomes(index)
        self._check_readers()
        self.steps = self._check_steps(index, longs(rows, "process"), longs(rows, "position"))

    def _writers(self) -> Longs:
        """Return the row that sent each value; an arbitrary row if there are several or none."""
        sent = self._value_id[self._is_send]
        sends = np.bincount(sent, minlength=len(self._group_of))
        self.suspected[self._group_of[sends != 1]] = True
        writer = np.zeros(len(self._group_of), np.int64)
        writer[sent] = np.flatnonzero(self._is_send)
        return writer

    def _indices(self, offsets: Longs) -> Longs:
        """Return each value's log index, ascending by group and offset; -1 if it is absent."""
        index = np.full(len(self._group_of), -1, np.int64)
        shows_offset = self._is_poll | ((self._type != FAIL) & (offsets >= 0))
        evidence = self._by_value[shows_offset[self._by_value]]
        if not len(evidence):
            return index
        value_id, offset = self._value_id[evidence], offsets[evidence]
        begins = np.flatnonzero(changes(value_id))
        lowest = np.minimum.reduceat(offset, begins)
        highest = np.maximum.reduceat(offset, begins)
        present = value_id[begins]
        self.suspected[self._group_of[present[lowest != highest]]] = True
        order = np.lexsort((lowest, self._group_of[present]))
        present, lowest = present[order], lowest[order]
        group = self._group_of[present]
        same_group = group[1:] == group[:-1]
        self.suspected[group[1:][same_group & (lowest[1:] == lowest[:-1])]] = True
        op, place = self._op[self._writer[present]], self._place[self._writer[present]]
        backward = (op[1:] != op[:-1]) & (place[1:] <= place[:-1])
        self.against_log_order[group[1:][same_group & backward]] = True
        index[present] = np.arange(len(present))
        return index

    def _check_outcomes(self, index: Longs) -> None:
        polled = self._value_id[self._is_poll & (self._type == OK)]
        was_read = np.bincount(polled, minlength=len(self._group_of)) > 0
        outcome = self._type[self._writer]
        missing = ~was_read & ((outcome == OK) | ((outcome == INFO) & (index >= 0)))
        self.suspected[self._group_of[missing | (was_read & (outcome == FAIL))]] = True

    def _check_readers(self) -> None:
        polls = np.flatnonzero(self._is_poll)
        writer = self._writer[self._value_id[polls]]
        # >= also catches an op that polled its own send.
        wrong = self._place[writer] >= self._place[polls]
        self.suspected[self._group[polls[wrong | (self._op[writer] == self._op[polls])]]] = True

    def _check_steps(
        self, index: Longs, processes: Longs, positions: Longs
    ) -> tuple[Longs, npt.NDArray[np.int64]]:
        order = np.lexsort((positions, self._op, self._is_poll, processes, self._group))
        group, process, is_send = self._group[order], processes[order], self._is_send[order]
        op, place = self._op[order], index[self._value_id[order]]
        here = np.arange(len(order))
        begins = changes(group, process, is_send)
        begin = np.maximum.accumulate(np.where(begins, here, 0))
        inner = ~begins
        inner[1:] &= op[1:] == op[:-1]
        advances = (self._type[order] == OK) | (is_send & (self._type[order] == INFO))
        moved = np.maximum.accumulate(np.where(advances, here, -1))
        before = np.full(len(order), -1, np.int64)
        before[1:] = np.where(inner[1:], here[:-1], moved[:-1])
        compared = (before >= begin) & (place >= 0)
        compared &= place[before] >= 0
        delta = place - place[before]
        within = compared & inner & (delta != 1)
        self.suspected[group[within]] = True
        # Other processes may have sent to the key between two sends of a process.
        across = compared & ~inner & np.where(is_send, delta < 1, delta != 1)
        steps = np.flatnonzero(across)
        too_many_steps = np.bincount(group[steps], minlength=len(self.suspected)) > _MAX_STEPS
        self.suspected |= too_many_steps
        return group[steps], np.stack([process[steps], op[before[steps]], op[steps]])

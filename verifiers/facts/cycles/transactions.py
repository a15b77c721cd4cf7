"""Finds cycles of transactions that read each other's records, in run folders.

A node is a transaction. A read edge goes from the transaction that sent a record to another that
consumed it. A realtime edge goes from a committed transaction to every transaction that began after
the commit returned. There are no write edges, because Kafka does not isolate transactional writes.

Source: G1c in Adya's thesis; elle.txn's cycle search as jepsen.tests.kafka calls it.
"""

from collections.abc import Mapping
from functools import partial
from typing import Any

import numpy as np
import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql import functions as F
from pyspark.sql.pandas.types import to_arrow_schema

from verifiers.facts.cycles.arrays import numbered
from verifiers.facts.cycles.intervals import cycle_intervals, search_intervals, within
from verifiers.facts.cycles.search import (
    REALTIME,
    CycleEdge,
    CyclicComponent,
    cyclic_edges,
    find_cycles,
)
from verifiers.facts.history.recorded import History
from verifiers.spark.columns import INT, LONG, TEXT, declared

_BLOCK_BITS = 26
"""Places are times in ns, so a block is 67 ms: an hour has 54,000 of them."""

TXN_CYCLES_SCHEMA = declared(
    "topic",
    "partition",
    "offset",
    "value",
    "cycle",
    "steps",
    anomaly=TEXT,
    process=INT,
    txn=LONG,
    time_ns=LONG,
    topic=TEXT,
    partition=INT,
    offset=LONG,
    value=LONG,
    transactions=INT,
    cycle=TEXT,
    steps=TEXT,
)
"""One row per strongly connected component and anomaly (G1c or G1c-realtime).

`process`, `txn` and `time_ns` identify the component's first transaction to end, and `transactions`
is the component's size. For the smallest components, `cycle` lists a short cycle as process/number,
and `steps` lists its edges: "realtime", or topic/partition@offset of the record that was read.
topic, partition, offset and value describe the first of these records.
"""

_NODE = ("process", "txn", "invoke_ns", "complete_ns")


def backward_edges(txn_reads: DataFrame, history: History) -> DataFrame:
    """Return the read edges that point backward in time. Every cycle contains one."""
    edges = _read_edges(txn_reads, history)
    return edges.where(F.col("from_place") >= F.col("to_place"))


def cycles(txn_reads: DataFrame, history: History) -> DataFrame:
    """Return the cyclic components (TXN_CYCLES_SCHEMA).

    `txn_reads` holds the transactional records that were consumed within transactions.
    """
    edges = _read_edges(txn_reads, history)
    candidates = within(edges, cycle_intervals(edges, bits=_BLOCK_BITS), bits=_BLOCK_BITS)
    return search_intervals(
        candidates, partial(_search_edges, span=history.span), TXN_CYCLES_SCHEMA
    )


def _read_edges(txn_reads: DataFrame, history: History) -> DataFrame:
    # A committed transaction becomes visible at its end. One of unknown outcome may have committed
    # long before its client reported the error.
    place = F.when(F.col("type") == "ok", F.col("complete_ns")).otherwise(F.col("invoke_ns"))
    nodes = history.txns.select(*_NODE, (F.col("type") == "ok").alias("ok"), place.alias("place"))

    def ending(end: str) -> DataFrame:
        return nodes.select(*(F.col(name).alias(f"{end}_{name}") for name in nodes.columns))

    of_another = (F.col("process") != F.col("sent_by")) | (F.col("txn") != F.col("sent_in"))
    run = F.floor(F.col("process") / history.span).cast("int") if history.span else F.lit(0)
    return (
        txn_reads.where(of_another)
        .withColumns({"run": run, "kind": F.lit("wr")})
        .withColumnsRenamed(
            {
                "topic": "key",
                "process": "to_process",
                "txn": "to_txn",
                "sent_by": "from_process",
                "sent_in": "from_txn",
            }
        )
        .join(ending("from"), ["from_process", "from_txn"])
        .join(ending("to"), ["to_process", "to_txn"])
    )


def _search_edges(edges: pa.Table, *, span: int) -> pa.Table:
    """Return the cycles in complete intervals of `_read_edges` rows. Runs on the executors."""
    edges = cyclic_edges(_indexed(edges))
    nodes = {
        op: {name: edges[f"{end}_{name}"][row].as_py() for name in _NODE}
        for end in ("from", "to")
        for row, op in enumerate(edges[f"{end}_op"].to_pylist())
    }
    rows = [_row(component, nodes, edges, span) for component in find_cycles(edges)]
    return pa.Table.from_pylist(rows, schema=to_arrow_schema(TXN_CYCLES_SCHEMA))


def _indexed(edges: pa.Table) -> pa.Table:
    """Add the indices `op` and `invoked` for both ends of each edge.

    All transaction starts and ends are numbered in time order. Starts win ties, so one transaction
    precedes another only if it ended strictly before the other began.
    """
    rows = edges.num_rows
    node = {
        name: np.concatenate([edges[f"{end}_{name}"].to_numpy() for end in ("from", "to")])
        for name in _NODE
    }
    first, last = np.zeros(2 * rows, np.int64), np.ones(2 * rows, np.int64)
    index, _, _ = numbered(
        np.tile(node["txn"], 2),
        np.tile(node["process"], 2),
        np.concatenate([first, last]),
        np.concatenate([node["invoke_ns"], node["complete_ns"]]),
    )
    columns = {"invoked": index[: 2 * rows], "op": index[2 * rows :]}
    for name, numbers in columns.items():
        for end, half in (("from", slice(0, rows)), ("to", slice(rows, None))):
            edges = edges.append_column(f"{end}_{name}", pa.array(numbers[half]))
    return edges


def _row(
    component: CyclicComponent, nodes: Mapping[int, Mapping[str, int]], edges: pa.Table, span: int
) -> dict[str, Any]:
    def name(op: int) -> str:
        process = nodes[op]["process"]
        return f"{process % span if span else process}/{nodes[op]['txn']}"

    def step(cycle_step: CycleEdge) -> str:
        if cycle_step.row == REALTIME:
            return "realtime"
        (edge,) = edges.slice(cycle_step.row, 1).to_pylist()
        topic = edge["key"].partition("/")[2] if span else edge["key"]
        return f"{topic}/{edge['partition']}@{edge['offset']}"

    first = nodes[component.ops[0]]
    row = {
        "anomaly": component.kind.name,
        "process": first["process"],
        "txn": first["txn"],
        "time_ns": first["complete_ns"],
        "transactions": len(component.ops),
    }
    if not component.steps:
        return row
    record = next(cycle_step.row for cycle_step in component.steps if cycle_step.row != REALTIME)
    (edge,) = edges.slice(record, 1).to_pylist()
    cycle_ops = [cycle_step.source for cycle_step in (*component.steps, component.steps[0])]
    return row | {
        **{name: edge[name] for name in ("partition", "offset", "value")},
        "topic": edge["key"],
        "cycle": " > ".join(map(name, cycle_ops)),
        "steps": ", ".join(map(step, component.steps)),
    }

"""Realtime lag: how far each process's polls trail the log, per key.

There are two implementations: `worst_lags_of` uses arrays, for a history that fits in one worker,
and `realtime_lags` uses Spark, for any size.

Source: `realtime-lag` of jepsen.tests.kafka.
"""

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from verifiers.facts.cycles.arrays import Flags, Longs, changes, longs
from verifiers.op_history.schema import LAG

Worst = tuple[int, str, int, int, int]
"""Process, key, largest lag (ns), invocation time of that poll (ns), and its op."""

_NEVER = np.iinfo(np.int64).max
_NOWHERE = -2
"""No position. An assign starts at -1."""


def realtime_lags(ops: DataFrame, mops: DataFrame) -> DataFrame:
    """Return the worst lag of each process and key.

    A process's position in a key is the highest offset it has received, including the current poll.
    The lag of a poll is how long, at its invocation, a record above that position had been known to
    exist. It is a lower bound. A record is known to exist once an OK or INFO op completes that sent
    or polled its offset or a higher one.

    A process holds the keys of its last OK assign, plus those that its OK polls and transactions
    touched since its last assign or subscribe. A key that is assigned again keeps its position.

    Lag only grows while the position is unchanged, so only the last OK poll or transaction before
    the position changes, or before the next assign or subscribe, is measured. Ops without times are
    skipped. A process's times must not decrease.

    Returns:
        run, process, key, worst: a struct of lag (ns), after (the negated time), time (invocation,
            ns) and op (completion index).
    """
    worst = F.max(_ranked()).alias("worst")
    return lags_by_position(ops, mops).groupBy("run", "process", "key").agg(worst)


def precomputed_lags(parsed: DataFrame) -> DataFrame:
    rows = parsed.where(F.col("row") == LAG).select(
        "run", "process", "key", "op", F.col("value").alias("lag"), F.col("invoke_ns").alias("time")
    )
    return rows.select("run", "process", "key", _ranked().alias("worst"))


def _ranked() -> Column:
    after = F.try_subtract(F.lit(0), F.col("time")).alias("after")
    return F.struct("lag", after, "time", "op")


def lags_by_position(ops: DataFrame, mops: DataFrame) -> DataFrame:
    """Return each process's lag at the last poll of each of its positions.

    Returns:
        run, process, key, lag, time and op as in `realtime_lags`; from_ns (completion of the op
            that reached the position) and since (when a record above it was first known; null if
            never). A non-zero lag grows by one second per second from the later of the two.
    """
    # Use each shared DataFrame only once: Spark would recompute it for every use.
    positions = _positions(_touched(ops, mops).join(_in_epochs(ops), ["run", "op"]))
    # A record is above a position if its offset minus one is at or above it.
    none = F.lit(None)
    known = F.struct(
        (F.col("high") - 1).alias("offset"),
        F.col("complete_ns").alias("known_ns"),
        none.cast("struct<op:bigint,time:bigint,from_ns:bigint>").alias("poll"),
    )
    polled = F.struct(
        F.col("position").alias("offset"), none.cast("long").alias("known_ns"), F.col("poll")
    )
    both = positions.select("run", "process", "key", F.explode(F.array(known, polled)).alias("one"))
    # A record at a higher offset proves that there is one above this position; peers count too.
    at_or_above = Window.partitionBy("run", "key").orderBy(F.desc("offset"))
    time = F.col("poll.time")
    # Times may be any 64-bit integers.
    lag = F.greatest(F.coalesce(F.try_subtract(time, "since"), F.lit(0)), F.lit(0)).cast("long")
    return (
        both.select("run", "process", "key", "one.*")
        .where(F.col("known_ns").isNotNull() | F.col("poll").isNotNull())
        .withColumn("since", F.min("known_ns").over(at_or_above))
        .where(F.col("poll").isNotNull())
        .select("run", "process", "key", "poll.*", "since", lag.alias("lag"))
    )


def _touched(ops: DataFrame, mops: DataFrame) -> DataFrame:
    """Return the keys that each op sent to, polled or was assigned.

    Columns: run, op, key, high (highest offset; -1 for an assign), assigned (bool).
    """
    offsets = mops.where(F.col("type").isin("ok", "info") & F.col("offset").isNotNull())
    highest = offsets.groupBy("run", "op", "key").agg(F.max("offset").alias("high"))
    assigns = ops.where((F.col("type") == "ok") & (F.col("f") == "assign"))
    keys = assigns.select("run", "op", F.explode(F.array_distinct("keys")).alias("key"))
    return highest.withColumn("assigned", F.lit(False)).unionByName(
        keys.withColumns({"high": F.lit(-1).cast("long"), "assigned": F.lit(True)})
    )


def _in_epochs(ops: DataFrame) -> DataFrame:
    """Return OK and INFO ops with their epoch, which each assign or subscribe increments.

    Columns: run, op, process, complete_ns, polls (whether the op can move a position), epoch
    (counts this op too), before (the last measured poll before the op) and last (the last one in
    its epoch). `before` and `last` are structs of op and time, or null.
    """
    ok, f = F.col("type") == "ok", F.col("f")
    polls = ok & f.isin("poll", "txn")
    poll = F.struct("op", F.col("invoke_ns").alias("time"))
    so_far = Window.partitionBy("run", "process").orderBy("op")
    behind = so_far.rowsBetween(Window.unboundedPreceding, -1)
    return (
        ops.where(F.col("type").isin("ok", "info"))
        .select(
            "run",
            "op",
            "process",
            "complete_ns",
            polls.alias("polls"),
            (ok & f.isin("assign", "subscribe")).cast("int").alias("begins"),
            F.when(polls & F.col("invoke_ns").isNotNull(), poll).alias("poll"),
        )
        .withColumn("epoch", F.sum("begins").over(so_far))
        .withColumn("before", F.last("poll", ignorenulls=True).over(behind))
        .withColumn("last", F.max("poll").over(Window.partitionBy("run", "process", "epoch")))
        .drop("begins", "poll")
    )


def _positions(touched: DataFrame) -> DataFrame:
    """Return each process's position in each key after each op, and the last poll from there.

    `touched` is the join of `_touched` and `_in_epochs`.

    Returns:
        run, process, key, high, complete_ns (null for an assign), position (the highest offset
            since the process acquired the key) and poll. `poll` is a struct of op, time and from_ns
            (completion of the op that reached the position). It is null if there was no poll from
            that position, or if the process does not hold the key.
    """
    along = Window.partitionBy("run", "process", "key").orderBy("op")
    before = F.lag("epoch").over(along)
    # An assign has a row here only if it names the key, and then the position is kept.
    keeps_key = (before == F.col("epoch")) | (F.col("assigned") & (before + 1 == F.col("epoch")))
    following = F.lead("epoch").over(along) == F.col("epoch")
    tenure = Window.partitionBy("run", "process", "key", "tenure").orderBy("op")
    moves = F.col("assigned") | F.col("polls")
    # The first op to reach the position counts: its negated time is the largest.
    negated_time = F.try_subtract(F.lit(0), F.col("complete_ns")).alias("sooner")
    from_ns = F.try_subtract(F.lit(0), F.col("stand.sooner"))
    from_there = (F.col("poll.op") >= F.col("op")) & F.col("position").isNotNull()
    return (
        touched.withColumn("fresh", (~F.coalesce(keeps_key, F.lit(False))).cast("int"))
        .withColumn(
            "poll", F.when(following, F.lead("before").over(along)).otherwise(F.col("last"))
        )
        .withColumn("tenure", F.sum("fresh").over(along))
        .withColumn("stand", F.max(F.when(moves, F.struct("high", negated_time))).over(tenure))
        .withColumn("position", F.col("stand.high"))
        .select(
            "run",
            "process",
            "key",
            "high",
            F.when(~F.col("assigned"), F.col("complete_ns")).alias("complete_ns"),
            "position",
            F.when(from_there, F.struct("poll.op", "poll.time", from_ns.alias("from_ns"))).alias(
                "poll"
            ),
        )
    )


def worst_lags_of(ops: pa.Table, mops: pa.Table) -> list[Worst]:
    """Compute `realtime_lags` for one complete history (OPS_SCHEMA, MOPS_SCHEMA)."""
    happened = pa.array(["ok", "info"])
    ops = ops.filter(pc.is_in(ops["type"], happened)).sort_by(
        [("process", "ascending"), ("op", "ascending")]
    )
    op, process, invoke_ns = (longs(ops, name) for name in ("op", "process", "invoke_ns"))
    ok = pc.equal(ops["type"], "ok")
    polls = pc.and_(ok, pc.is_in(ops["f"], pa.array(["poll", "txn"]))).to_numpy()
    begins = pc.and_(ok, pc.is_in(ops["f"], pa.array(["assign", "subscribe"]))).to_numpy()
    timed = polls & ops["invoke_ns"].is_valid().to_numpy()
    last_poll = np.maximum.accumulate(np.where(timed, np.arange(len(op)), -1))
    # An epoch of a process ends with its next assign or subscribe.
    epoch = np.cumsum(begins | changes(process))
    epoch_end = np.searchsorted(epoch, epoch, side="right") - 1

    row, key, high, assigned, names = _touched_rows(ops, mops)
    first = changes(key, process[row])
    same_epoch = ~first[1:] & (epoch[row][1:] == epoch[row][:-1])
    following = ~first[1:] & assigned[1:] & (epoch[row][1:] == epoch[row][:-1] + 1)
    tenure = np.cumsum(np.append(True, ~(same_epoch | following))) if len(row) else row
    until = epoch_end[row]
    until[:-1][same_epoch] = row[1:][same_epoch] - 1
    poll = last_poll[until]
    position = _highest_so_far(tenure, high, assigned | polls[row])
    is_measured = (position > _NOWHERE) & (poll >= row)
    if not is_measured.any():
        return []

    completed = ops["complete_ns"].is_valid().to_numpy()[row] & ~assigned
    known = key[completed], high[completed], longs(ops, "complete_ns")[row[completed]]
    since = _known_since(known, key[is_measured], position[is_measured])
    time = invoke_ns[poll[is_measured]]
    # Times may be any 64-bit integers: a difference that overflows counts as 0.
    lag = np.maximum(np.where(since < time, time - since, 0), 0)
    process, key, poll_op = process[row[is_measured]], key[is_measured], op[poll[is_measured]]
    # The earliest poll wins a tie.
    order = np.lexsort((poll_op, time, -time, lag, process, key))
    worst = order[np.append(changes(key, process)[1:], True)]
    numbers = [column[worst].tolist() for column in (lag, time, poll_op)]
    return list(
        zip(process[worst].tolist(), names.take(key[worst]).to_pylist(), *numbers, strict=True)
    )


def _touched_rows(ops: pa.Table, mops: pa.Table) -> tuple[Longs, Longs, Longs, Flags, pa.Array]:
    """Array version of `_touched`, sorted by key.

    Returns:
        For each op and key: the op's row, the key's number, the highest offset (-1 for an assign)
            and whether the op is an assign. The last item holds the key names.
    """
    placed = pc.and_(pc.not_equal(mops["type"], "fail"), mops["offset"].is_valid())
    touched = mops.filter(placed).group_by(["op", "key"]).aggregate([("offset", "max")])
    assigns = ops.filter(pc.and_(pc.equal(ops["type"], "ok"), pc.equal(ops["f"], "assign")))
    assigned_keys = [
        (of, key)
        for of, keys in zip(*(assigns[name].to_pylist() for name in ("op", "keys")), strict=True)
        for key in dict.fromkeys(keys)
    ]
    names = [*touched["key"].chunks, pa.array([key for _, key in assigned_keys], pa.string())]
    keys = pa.chunked_array(names).combine_chunks().dictionary_encode()
    op = longs(ops, "op")
    by_op = np.argsort(op)
    touching = np.append(longs(touched, "op"), np.array([of for of, _ in assigned_keys], np.int64))
    row = by_op[np.searchsorted(op, touching, sorter=by_op)]
    key = np.asarray(keys.indices.to_numpy(), np.int64)
    order = np.lexsort((row, key))
    high = np.append(longs(touched, "offset_max"), np.full(len(assigned_keys), -1))
    return row[order], key[order], high[order], order >= touched.num_rows, keys.dictionary


def _highest_so_far(group: Longs, number: Longs, counts: Flags) -> Longs:
    """Return the running maximum of `number` within each group, over the rows in `counts`."""
    distinct, rank = np.unique(number, return_inverse=True)
    ranked = group * (len(distinct) + 1) + np.where(counts, rank + 1, 0)
    highest = np.maximum.accumulate(ranked) - group * (len(distinct) + 1)
    return np.asarray(np.append(_NOWHERE, distinct)[highest], np.int64)


def _known_since(known: tuple[Longs, Longs, Longs], key: Longs, position: Longs) -> Longs:
    """Return when a record above each position was first known.

    `known` holds keys, offsets and times. Both key arrays must be sorted.
    """
    known_key, offset, time = known
    since = np.full(len(key), _NEVER)
    for of_key in np.unique(key).tolist():
        known_rows = slice(*np.searchsorted(known_key, [of_key, of_key + 1]))
        queries = slice(*np.searchsorted(key, [of_key, of_key + 1]))
        order = np.argsort(offset[known_rows])
        # A record at a higher offset proves that there is one above this position.
        earliest = np.minimum.accumulate(time[known_rows][order][::-1])[::-1]
        above = np.searchsorted(offset[known_rows], position[queries], side="right", sorter=order)
        since[queries] = np.append(earliest, _NEVER)[above]
    return since

"""Computes the data for all plots of a batch of op histories."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.op_history.checking import BatchResults
from verifiers.op_history.frame_cache import FrameCache
from verifiers.op_history.plots.axes import Axes, axes_of
from verifiers.op_history.plots.lag_series import Lags, lag_series
from verifiers.op_history.plots.orders import ANOMALIES, Orders, order_series
from verifiers.op_history.plots.unseen import Unseen, unseen_series
from verifiers.op_history.reading import OpHistories
from verifiers.op_history.vanished import absent_ranges, vanished
from verifiers.op_history.version_order import versions_of


@dataclass(frozen=True, slots=True, kw_only=True)
class Series:
    """Plot data for one history. `axes` is None without ops; `lags` is empty without times."""

    axes: Axes | None = None
    unseen: Unseen = field(default_factory=Unseen)
    lags: Mapping[str, Lags] = field(default_factory=dict)
    orders: Orders = field(default_factory=Orders)


def series_of(histories: OpHistories, checked: BatchResults) -> Mapping[int, Series]:
    """Return the plot data of each well-formed history, by position.

    Record order is computed only for histories with a violation.
    """
    ops, mops = histories.ops, histories.mops
    axes = axes_of(ops, mops)
    unseen = unseen_series(ops, mops, axes)
    lags = lag_series(ops, mops, axes)
    runs = [run for run, found in checked.by_run.items() if set(ANOMALIES) & set(found.counts)]
    orders = _orders(mops, runs, histories) if runs else {}
    return {
        run: Series(
            axes=axes.get(run),
            unseen=unseen.get(run, Unseen()),
            lags=lags.get(run, {}),
            orders=orders.get(run, Orders()),
        )
        for run, described in enumerate(histories.described)
        if not described.problems
    }


def _orders(mops: DataFrame, runs: list[int], histories: OpHistories) -> Mapping[int, Orders]:
    selected = mops.where(F.col("run").isin(runs))
    described = [histories.described[run] for run in runs]
    indeterminate = sum(file.indeterminate for file in described)
    with FrameCache() as kept:
        shared = versions_of(selected, kept, indeterminate=indeterminate)
        absent = absent_ranges(mops.sparkSession, histories.described)
        return order_series(selected, shared, vanished(shared, histories.ops, absent))

"""Writes the plots of op histories: a folder of SVG files and an HTML page per history."""

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

import jinja2

from harness.journals.run_dir import write_atomically
from verifiers.checks.crashes import Crashes
from verifiers.op_history.checking import BatchResults
from verifiers.op_history.plots.file_names import safe_names
from verifiers.op_history.plots.lag_plot import TITLES, lag_plot
from verifiers.op_history.plots.order_plot import order_plot
from verifiers.op_history.plots.plane import palette
from verifiers.op_history.plots.series import Series, series_of
from verifiers.op_history.plots.unseen_plot import unseen_plot
from verifiers.op_history.reading import OpHistories
from verifiers.op_history.verdict import HistoryVerdict
from verifiers.report import units
from verifiers.report.templates import page_template

_MAX_REASONS = 8


def draw_plots(
    folder: Path,
    histories: OpHistories,
    checked: BatchResults,
    verdicts: Sequence[HistoryVerdict],
    log: Callable[[str], None],
) -> None:
    """Draw each history into its own subfolder. `histories` must still be open.

    A failure does not affect the verdicts: it is logged with the name of the traceback file.
    """
    log("Computing the plots.")
    try:
        write_plots(folder, series_of(histories, checked), verdicts)
    except Exception as error:  # noqa: BLE001  (a plot must never block the verdicts)
        crashes = Crashes()
        crashes.note("plots", error, kind="drawing of", called="plots")
        log(crashes.sentences["plots"])
    else:
        log(f"Plots: {folder / 'index.html'}")


def write_plots(
    folder: Path, series: Mapping[int, Series], verdicts: Sequence[HistoryVerdict]
) -> None:
    """Write the plots, a page per history and an index page, replacing earlier output.

    `series` is keyed by position in `verdicts`, and omits malformed histories.

    Raises:
        OSError: a file cannot be written.
    """
    template = page_template(Path(__file__).with_name("page.html.j2"))
    names = safe_names([verdict.described.path.stem for verdict in verdicts])
    histories = []
    for run, (name, verdict) in enumerate(zip(names, verdicts, strict=True)):
        if run in series:
            _write_history(folder / name, series[run], verdict, template)
        histories.append(
            {
                "history": verdict.history,
                "folder": name if run in series else "",
                "verdict": verdict.verdict.name,
                "found": ", ".join(sorted(verdict.anomalies))
                or ("cannot be verified" if verdict.malformed else "nothing"),
            }
        )
    page = template.render(title="Plots of op histories", style=palette(), histories=histories)
    write_atomically(folder / "index.html", page)


def _write_history(
    folder: Path, series: Series, verdict: HistoryVerdict, template: jinja2.Template
) -> None:
    orders = folder / "orders"
    orders.mkdir(parents=True, exist_ok=True)
    for stale in orders.glob("*.svg"):
        # The key may no longer have a violation.
        stale.unlink()
    moments = None if series.axes is None else series.axes.moments
    times = None if series.axes is None else series.axes.times
    drawn = {"unseen.svg": ("sent and not yet seen", unseen_plot(series.unseen, moments))}
    for grouping, title in TITLES.items():
        svg = lag_plot(grouping, series.lags.get(grouping), times)
        drawn[f"realtime-lag-{grouping}.svg"] = (title, svg)
    keys = [order.key for order in series.orders.orders]
    of_keys = {
        f"orders/{name}.svg": (f"order of key {order.key}", order_plot(order))
        for name, order in zip(safe_names(keys), series.orders.orders, strict=True)
    }
    for file, (_, content) in (drawn | of_keys).items():
        write_atomically(folder / file, content)
    if not of_keys:
        orders.rmdir()
    more = series.orders.keys - len(keys)
    page = template.render(
        title=f"{verdict.verdict.name} · {verdict.history}",
        style=palette(),
        verdict=verdict.verdict.name,
        history=verdict.history,
        reasons=verdict.reasons[:_MAX_REASONS],
        plots=drawn,
        orders=of_keys,
        more=f"{units.counted(more, 'more key')} with violations are not shown." if more else "",
    )
    write_atomically(folder / "index.html", page)

"""Compare two runs, campaigns or Kafka versions, over runs with comparable settings."""

from collections import Counter
from collections.abc import Callable, Collection, Sequence
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path
from typing import Any, Literal, get_args

from markupsafe import Markup

from harness.core.errors import UsageError
from harness.core.verdict import Verdict
from harness.journals.run_dir import SCHEMA, write_atomically
from kafka_chaos.campaigns.compare.box_plots import box_plot
from kafka_chaos.campaigns.compare.run_sets import Side, kind_of
from kafka_chaos.campaigns.compare.statistics import (
    MIN_RUNS,
    SIGNIFICANCE_LEVEL,
    Share,
    Spread,
    Values,
    permutation_test,
    spreads,
)
from kafka_chaos.campaigns.nightly.known_findings import KnownFindings
from kafka_chaos.campaigns.shared.pages import render
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult, undecided_gaps
from verifiers.report import units

Shown = Literal["only B", "no such runs of A", "both", "only A", "no such runs of B"]

KindOf = Callable[[ScenarioResult], str]
"""Returns the group of a run. Only runs in the same group are compared."""

_MAX_NAMED = 3


@dataclass(frozen=True, slots=True, kw_only=True)
class Quantity:
    """A metric by which the sides are compared.

    `more` and `less` are the adjectives for a higher and a lower value, such as "slower".
    """

    name: str
    more: str
    less: str
    format: Callable[[float], str]
    values: Callable[[ScenarioResult], Sequence[float]]


def _unavailable_s(run: ScenarioResult) -> Sequence[float]:
    return () if run.unavailable_s is None else (run.unavailable_s,)


def _acked_per_s(run: ScenarioResult) -> Sequence[float]:
    return (run.acked / run.measured.load_s,) if run.measured.load_s else ()


QUANTITIES = (
    Quantity(
        name="longest unavailability",
        more="longer",
        less="shorter",
        format=units.span,
        values=_unavailable_s,
    ),
    Quantity(
        name="recovery",
        more="slower",
        less="faster",
        format=units.span,
        values=lambda run: run.measured.recoveries_s,
    ),
    Quantity(
        name="election",
        more="slower",
        less="faster",
        format=units.span,
        values=lambda run: run.measured.elections_s,
    ),
    Quantity(
        name="ISR shrink",
        more="slower",
        less="faster",
        format=units.span,
        values=lambda run: run.measured.shrinks_s,
    ),
    Quantity(
        name="throughput",
        more="higher",
        less="lower",
        format=lambda value: f"{units.count(value)} records/s",
        values=_acked_per_s,
    ),
)
"""Per run: the longest time without an ack, and acks per second under load. Per fault: the time
from the heal to full ISRs, and from the injection to new leaders and to the ISR shrink."""


@dataclass(frozen=True, slots=True, kw_only=True)
class QuantityRow:
    """One metric on both sides.

    Attributes:
        a, b: the spread on each side; None unless comparable runs measured it on both.
        probability: the p-value of the difference; None if there are too few runs.
        sign: the sign of B minus A; 0 if unknown.
    """

    quantity: Quantity
    a: Spread | None
    b: Spread | None
    probability: float | None = None
    sign: int = 0

    @property
    def ratio(self) -> float | None:
        """The median of B divided by that of A; None if undefined."""
        return self.b.median / self.a.median if self.a and self.b and self.a.median else None

    @property
    def differs(self) -> bool:
        """Whether the difference is significant and the medians agree with its direction."""
        if self.a is None or self.b is None or self.probability is None:
            return False
        medians_agree = (self.b.median - self.a.median) * self.sign > 0
        return self.probability < SIGNIFICANCE_LEVEL and medians_agree

    @property
    def words(self) -> str:
        """How B compares with A. These strings are values in the JSON output."""
        if self.a is None:
            return "not measured"
        if self.probability is None:
            return "too few to tell"
        if not self.differs:
            return "no difference beyond chance"
        return self.quantity.more if self.sign > 0 else self.quantity.less

    def cells(self) -> list[str]:
        ratio = "" if self.ratio is None else f"{self.ratio:.2f}"
        return [self.quantity.name, self._cell(self.a), self._cell(self.b), ratio, self.words]

    def _cell(self, spread: Spread | None) -> str:
        if spread is None:
            return "—"
        median, low, high = map(self.quantity.format, (spread.median, spread.low, spread.high))
        runs = units.counted(spread.runs, "run")
        return f"{median} ({low} to {high}), n={spread.n:,} in {runs}"

    def document(self) -> dict[str, Any]:
        return {
            "name": self.quantity.name,
            "a": None if self.a is None else asdict(self.a),
            "b": None if self.b is None else asdict(self.b),
            "ratio": self.ratio,
            "probability": self.probability,
            "words": self.words,
        }


@dataclass(frozen=True, slots=True, kw_only=True)
class AnomalyShares:
    """The share of comparable runs on each side that show an anomaly.

    `id` is the fingerprint id of a forbidden anomaly, or the name of a permitted one. `known` means
    that known.yaml covers it on every version of B that shows it.
    """

    id: str
    text: str
    forbidden: bool
    known: bool = False
    a: Share
    b: Share

    @property
    def shown_by(self) -> Shown:
        """Which side shows the anomaly, or which side has no comparable runs."""
        if self.a.count and self.b.count:
            return "both"
        if self.b.count:
            return "only B" if self.a.of else "no such runs of A"
        return "only A" if self.b.of else "no such runs of B"

    def cells(self, a: str, b: str) -> list[str]:
        """Return the table row, with `a` and `b` as the names of the sides."""
        if not self.forbidden:
            return [self.text, str(self.a), str(self.b), "permitted"]
        sides = {
            "both": "both",
            "only A": f"only {a}",
            "only B": f"only {b}",
            "no such runs of A": f"no comparable runs of {a}",
            "no such runs of B": f"no comparable runs of {b}",
        }
        status = f"{'forbidden but known' if self.known else 'FORBIDDEN'}, {sides[self.shown_by]}"
        return [f"{self.id}: {self.text}", str(self.a), str(self.b), status]

    def document(self) -> dict[str, Any]:
        shares = {
            side: {**asdict(share), "interval": share.interval}
            for side, share in (("a", self.a), ("b", self.b))
        }
        return {**asdict(self), **shares, "shown_by": self.shown_by}


@dataclass(frozen=True, slots=True, kw_only=True)
class RunComparison:
    """A baseline `a` and a candidate `b`, compared over runs of equal workload and contract class.

    Attributes:
        kinds: the groups of runs that both sides have.
        left_out: a message for each group that one side has no runs, or no conclusive runs, in.
        like: the runs of B that are comparable with a conclusive run of A.
        findings: the forbidden anomalies, those that only B shows first.
        permitted: the permitted anomalies, in the groups where both sides have conclusive runs.
    """

    a: Side
    b: Side
    kinds: tuple[str, ...]
    left_out: tuple[str, ...]
    like: tuple[ScenarioResult, ...]
    quantities: tuple[QuantityRow, ...]
    findings: tuple[AnomalyShares, ...]
    permitted: tuple[AnomalyShares, ...]

    @property
    def conclusive(self) -> list[ScenarioResult]:
        """The comparable runs of B that are not UNKNOWN."""
        return [run for run in self.like if run.verdict is not Verdict.UNKNOWN]

    @property
    def doubt(self) -> str:
        """Why the runs cannot show that B has no new finding; empty if they can.

        That takes five conclusive, comparable runs of B, at least one VALID and no more UNKNOWN
        runs than conclusive ones, and no finding in a run of B that A has nothing to compare with.
        Runs that the machine prevented count as UNKNOWN. No run may have an undecided anomaly.
        """
        a, b, conclusive = self.a.name, self.b.name, self.conclusive
        if untested := self._shown("no such runs of A"):
            return f"{b} shows {_list_findings(untested)} with no comparable conclusive run of {a}"
        for side in (self.b, self.a):
            for gap in undecided_gaps(side.runs):
                return f"{side.name} has {gap[0].lower()}{gap[1:-1]}"
        if not self.like:
            return f"no run of {b} has the workload and contract class of a conclusive run of {a}"
        if len(conclusive) < MIN_RUNS:
            runs = units.counted(len(conclusive), "conclusive run")
            return f"{b} has {runs} comparable with {a}, and {MIN_RUNS} are needed"
        if all(run.verdict is not Verdict.VALID for run in conclusive):
            return f"no run of {b} is VALID"
        total = len(self.like) + sum(run.by_machine for run in self.b.runs)
        if 2 * len(conclusive) < total:
            return f"{total - len(conclusive):,} of {total:,} runs of {b} are UNKNOWN"
        return ""

    @property
    def verdict(self) -> Verdict:
        """INVALID if only B shows a finding that is not known; UNKNOWN if there is a `doubt`."""
        if self._shown("only B"):
            return Verdict.INVALID
        return Verdict.UNKNOWN if self.doubt else Verdict.VALID

    @property
    def conclusion(self) -> str:
        """The result in one sentence."""
        a, b = self.a.name, self.b.name
        if new := self._shown("only B"):
            parts = [f"{b} shows {_list_findings(new)} that {a} does not"]
        elif self.doubt:
            parts = [f"Inconclusive: {self.doubt}"]
        else:
            runs = units.counted(len(self.conclusive), "conclusive run")
            parts = [f"No new finding in {runs} of {b}, compared with {a}"]
        if both := self._shown("both"):
            parts.append(f"both show {_list_findings(both)}")
        if gone := self._shown("only A"):
            parts.append(f"only {a} shows {_list_findings(gone)}")
        if known := [row for row in self.findings if row.known]:
            parts.append(f"{b} shows {_list_findings(known)}, already known")
        return "; ".join([*parts, *self._differences()]) + "."

    def _shown(self, shown_by: Shown) -> list[AnomalyShares]:
        return [row for row in self.findings if row.shown_by == shown_by and not row.known]

    def _differences(self) -> list[str]:
        differences = [
            f"{row.quantity.name} is {row.words}: {row.quantity.format(row.b.median)} against "
            f"{row.quantity.format(row.a.median)} on {self.a.name}"
            for row in self.quantities
            if row.differs and row.a and row.b
        ]
        tested = [row.quantity.name for row in self.quantities if row.probability is not None]
        if differences:
            return differences
        if tested:
            return [f"no difference beyond chance in {', '.join(tested)}"]
        return ["too few runs to compare times and throughput"]

    def about(self) -> list[list[str]]:
        """Return the table of run counts and durations."""
        a, b = self.a.about(), self.b.about()
        return [[name, text, b[name]] for name, text in a.items()]

    def anomalies(self) -> list[list[str]]:
        """Return the table of forbidden and permitted anomalies."""
        return [row.cells(self.a.name, self.b.name) for row in (*self.findings, *self.permitted)]

    def write_page(self, path: Path) -> None:
        """Write a self-contained HTML page; raise UsageError if the path is not writable."""

        def ranges(row: QuantityRow) -> Markup:
            sides = ((self.a.name, row.a), (self.b.name, row.b))
            return box_plot(sides, label=row.quantity.name, format_value=row.quantity.format)

        try:
            write_atomically(path, render("compare.html.j2", comparison=self, ranges=ranges))
        except OSError as error:
            raise UsageError(f"{path} cannot be written ({error.strerror}).") from error

    def document(self) -> dict[str, Any]:
        return {
            "schema": SCHEMA,
            "verdict": self.verdict.name,
            "answer": self.conclusion,
            "a": self.a.document(),
            "b": self.b.document(),
            "kinds": list(self.kinds),
            "left_out": list(self.left_out),
            "quantities": [row.document() for row in self.quantities],
            "findings": [row.document() for row in self.findings],
            "permitted": [row.document() for row in self.permitted],
        }


def compare(a: Side, b: Side, known: KnownFindings | None = None) -> RunComparison:
    """Compare a candidate `b` with a baseline `a`.

    If the sides share a Kafka version, runs are compared only within a version. Otherwise the
    version is taken to be the difference under test.
    """
    group_of = partial(kind_of, with_version=bool(set(a.kafka) & set(b.kafka)))
    run_a, run_b = ({group_of(run) for run in side.compared if run.run} for side in (a, b))
    conclusive_a = {group_of(run) for run in a.conclusive}
    shared = conclusive_a & {group_of(run) for run in b.conclusive}
    return RunComparison(
        a=a,
        b=b,
        kinds=tuple(sorted(run_a & run_b)),
        left_out=tuple([*_left_out(a, b, group_of), *_left_out(b, a, group_of)]),
        like=tuple(run for run in b.compared if group_of(run) in conclusive_a),
        quantities=tuple(_quantity_row(quantity, a, b, group_of) for quantity in QUANTITIES),
        findings=tuple(_findings(a, b, group_of, shared=shared, known=known or KnownFindings())),
        permitted=tuple(_permitted(a, b, group_of, shared=shared)),
    )


def _left_out(side: Side, other: Side, group_of: KindOf) -> list[str]:
    counts = Counter(group_of(run) for run in side.compared)
    conclusive = {group_of(run) for run in side.conclusive}
    others = {group_of(run) for run in other.compared if run.run}
    others_conclusive = {group_of(run) for run in other.conclusive}
    return [
        f"{kind}: {units.counted(counts[kind], 'run')} of {side.name}, none of {other.name}"
        if kind not in others
        else f"{kind}: no conclusive run of {other.name}"
        for kind in sorted(counts)
        if kind not in others or kind in conclusive - others_conclusive
    ]


def _quantity_row(quantity: Quantity, a: Side, b: Side, group_of: KindOf) -> QuantityRow:
    values_a, values_b = (_values(quantity, side, group_of) for side in (a, b))
    spread_a, spread_b = spreads(values_a, values_b)
    probability, sign = permutation_test(values_a, values_b) or (None, 0)
    return QuantityRow(
        quantity=quantity, a=spread_a, b=spread_b, probability=probability, sign=sign
    )


def _values(quantity: Quantity, side: Side, group_of: KindOf) -> Values:
    """Return the measurements by group, including UNKNOWN runs: slowness may be their cause."""
    values: dict[str, list[Sequence[float]]] = {}
    for run in side.compared:
        if run.run and (measured := quantity.values(run)):
            values.setdefault(group_of(run), []).append(measured)
    return values


def _findings(
    a: Side, b: Side, group_of: KindOf, *, shared: Collection[str], known: KnownFindings
) -> list[AnomalyShares]:
    runs = (*a.conclusive, *b.conclusive)
    rows = []
    for fingerprint in dict.fromkeys(each for run in runs for each in run.fingerprints):
        showing = [run for run in runs if fingerprint in run.fingerprints]
        kinds = {group_of(run) for run in showing}
        share_a, share_b = _shares(a, b, group_of, showing, kinds & set(shared) or kinds)
        in_b = [run for run in b.conclusive if fingerprint in run.fingerprints]
        is_known = bool(in_b) and all(known.in_run(fingerprint, run) for run in in_b)
        rows.append(
            AnomalyShares(
                id=fingerprint.id,
                text=fingerprint.text,
                forbidden=True,
                known=is_known,
                a=share_a,
                b=share_b,
            )
        )
    return sorted(rows, key=lambda row: (get_args(Shown).index(row.shown_by), row.id))


def _permitted(
    a: Side, b: Side, group_of: KindOf, *, shared: Collection[str]
) -> list[AnomalyShares]:
    showing: dict[tuple[str, str], list[ScenarioResult]] = {}
    for run in (*a.conclusive, *b.conclusive):
        for name, anomaly in run.anomalies.items():
            if "permitted" in anomaly.by_ruling and group_of(run) in shared:
                showing.setdefault((name, group_of(run)), []).append(run)
    rows = []
    for (name, kind), runs in sorted(showing.items()):
        share_a, share_b = _shares(a, b, group_of, runs, {kind})
        text = f"{name} · {kind}"
        rows.append(AnomalyShares(id=name, text=text, forbidden=False, a=share_a, b=share_b))
    return rows


def _shares(
    a: Side, b: Side, group_of: KindOf, showing: Sequence[ScenarioResult], kinds: Collection[str]
) -> list[Share]:
    """Return each side's share of conclusive runs in the groups `kinds` that are in `showing`."""
    ids = set(map(id, showing))
    return [
        Share(count=sum(id(run) in ids for run in runs), of=len(runs))
        for runs in ([run for run in side.conclusive if group_of(run) in kinds] for side in (a, b))
    ]


def _list_findings(rows: Sequence[AnomalyShares]) -> str:
    names = [row.id for row in rows[:_MAX_NAMED]]
    more = f" and {len(rows) - len(names)} more" if len(rows) > len(names) else ""
    return f"{units.counted(len(rows), 'finding')} ({', '.join(names)}{more})"

"""What the run itself sees of a failed case, long before the verifier confirms it."""

from collections import Counter

from harness.core.app.advice import Symptom, advice_lines
from harness.core.app.case import Case
from harness.core.app.queries import RESULT
from harness.run.app.pipeline import Pipeline

_EFFECTS = {
    ("app-stuck", "hung"): "the program stopped working",
    ("app-crash", ""): "crashes: {:,}",
    ("app-missing", "vanished"): "stored inputs that have vanished: {:,}",
    ("app-missing", ""): "inputs missing so far: {:,}",
    (RESULT, ""): "rows that differ: {:,}",
    ("app-duplicate", ""): "inputs repeated: {:,}",
    ("app-disorder", ""): "inputs out of order: {:,}",
    ("app-phantom", ""): "aborted inputs passed on: {:,}",
}


class Suspicion:
    """Counts what the guarantee forbids, by anomaly and kind, from the time `from_ns` on."""

    def __init__(self, app: Pipeline, from_ns: int) -> None:
        self._app, self.from_ns, self._before = app, from_ns, _totals(app)

    def vanished(self) -> int:
        return _totals(self._app)["app-missing", "vanished"]

    def counts(self, until_ns: int) -> Counter[tuple[str, str]]:
        app = self._app
        return _totals(app) - self._before + app.matching.failures(self.from_ns, until_ns)

    def lines(self, case: Case, label: str, until_ns: int) -> list[str]:
        """Return each suspected failure with its cause and fix, for the console.

        In a pipeline, only the verifier knows to which stage the advice applies.
        """
        app, counts, lines = self._app, self.counts(until_ns), []
        for anomaly, kind in (each for each in _EFFECTS if counts[each]):
            symptom = Symptom(
                anomaly=anomaly,
                kind=kind,
                spec=app.spec,
                profile=app.stages[0].traffic().profile,
                own_stop="restart" if counts["app-stuck", "hung"] else "",
                has_hung=bool(counts["app-stuck", "hung"]),
                is_uncommitted=any(hang.is_uncommitted for hang in app.recovery.hangs[-1:]),
                has_left=any(hang.left for hang in app.recovery.hangs[-1:]),
                reads_from_start=bool(app.ledger.read_from_start),
            )
            symptom, rows = app.matching.explained(symptom, self.from_ns, until_ns)
            effect = _EFFECTS[anomaly, kind].format(counts[anomaly, kind])
            lines.append(f"case {label} has probably failed (unconfirmed); {effect}")
            advice = () if app.spec.stages else advice_lines(symptom, case.advice)
            lines += [f"  {line}" for line in (*rows, *advice)]
        return lines


def _totals(app: Pipeline) -> Counter[tuple[str, str]]:
    spec, oddities = app.spec, app.ledger.oddities
    vanished = app.clients.dump.get("vanished", 0)
    ledgers = [(spec, app.ledger), *((each.spec, each.ledger) for each in app.stages)]
    repeats = max(
        ledger.oddities["app-duplicate"] * (own.guarantee != "at-least-once")
        for own, ledger in ledgers
        if not own.shares_output
    )
    return Counter(
        {
            ("app-stuck", "hung"): 0 if spec.liveness_s else len(app.recovery.hangs),
            ("app-crash", ""): sum(each.instances.crashes for each in app.stages),
            ("app-missing", "vanished"): vanished * (spec.guarantee != "at-most-once"),
            ("app-duplicate", ""): repeats,
            ("app-disorder", ""): oddities["app-disorder"] * spec.ordered,
            ("app-phantom", ""): oddities["app-phantom"],
        }
    )

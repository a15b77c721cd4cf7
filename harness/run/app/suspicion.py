"""What the run itself sees of a failed case, long before the verifier confirms it."""

from collections import Counter

from harness.core.app.advice import Symptom, advice_lines
from harness.core.app.case import Case
from harness.core.app.queries import RESULT
from harness.journals.comparison import Response, row_lines
from harness.run.app.session import AppSession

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
_OF_INSTANCES = ("app-stuck", "app-crash")


class Suspicion:
    """Counts what the guarantee forbids, by anomaly and kind, from a time on."""

    def __init__(self, app: AppSession, from_ns: int) -> None:
        self._app, self._from_ns, self._before = app, from_ns, _totals(app)

    def counts(self, until_ns: int) -> Counter[tuple[str, str]]:
        counts = _totals(self._app) - self._before
        if self._app.results:
            counts = Counter({key: n for key, n in counts.items() if key[0] in _OF_INSTANCES})
            counts[RESULT, ""] = self._differences().count
        elif self._app.spec.guarantee != "at-most-once":
            counts["app-missing", ""] = len(self._app.ledger.missing(self._from_ns, until_ns))
        return +counts

    def _differences(self) -> Response:
        wrong = self._app.results and self._app.results.last_wrong
        return wrong[1] if wrong and wrong[0].time_ns > self._from_ns else Response()

    def lines(self, case: Case, until_ns: int) -> list[str]:
        """Return each suspected failure with its cause and fix, for the console."""
        app, counts, lines = self._app, self.counts(until_ns), []
        missing = app.ledger.missing(self._from_ns, until_ns)
        for anomaly, kind in (each for each in _EFFECTS if counts[each]):
            rows = self._differences().rows[:1] if anomaly == RESULT else ()
            symptom = Symptom(
                anomaly=anomaly, kind=rows[0]["kind"] if rows else kind, spec=app.spec,
                profile=app.traffic().profile,
                is_partial=2 * sum(bool(each.route) for each in missing) > len(missing),
                is_overwritten=bool(app.results and app.results.is_overwritten),
                is_reset=self._differences().is_reset,
                own_stop="restart" if counts["app-stuck", "hung"] else "",
                has_hung=bool(counts["app-stuck", "hung"]),
                is_uncommitted=any(hang.is_uncommitted for hang in app.recovery.hangs[-1:]),
                has_left=any(hang.left for hang in app.recovery.hangs[-1:]),
                reads_from_start=bool(app.ledger.read_from_start),
            )  # fmt: skip
            effect = _EFFECTS[anomaly, kind].format(counts[anomaly, kind])
            lines.append(f"case {case.name} has probably failed (unconfirmed); {effect}")
            lines += [
                f"  {line}" for line in (*row_lines(rows), *advice_lines(symptom, case.advice))
            ]
        return lines


def _totals(app: AppSession) -> Counter[tuple[str, str]]:
    spec, oddities = app.spec, app.ledger.oddities
    return Counter(
        {
            ("app-stuck", "hung"): 0 if spec.liveness_s else len(app.recovery.hangs),
            ("app-crash", ""): app.instances.crashes,
            ("app-missing", "vanished"): app.vanished() * (spec.guarantee != "at-most-once"),
            ("app-duplicate", ""): oddities["app-duplicate"] * (spec.guarantee != "at-least-once"),
            ("app-disorder", ""): oddities["app-disorder"] * spec.ordered,
            ("app-phantom", ""): oddities["app-phantom"],
        }
    )

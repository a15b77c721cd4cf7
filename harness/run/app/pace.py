"""Estimates how long the cases of a checklist take."""

from dataclasses import dataclass

from harness.core.app.case import Case

_ATTEMPT_S = 6.0
"""An attempt at a case takes about this long, with a program that starts and commits at once."""


def usual_s(case: Case) -> float:
    """Return the time of a case without its outages and timeouts."""
    return _ATTEMPT_S * case.length


@dataclass(slots=True)
class Pace:
    """Compares the time that the cases have taken with their `usual_s`."""

    _usual_s: float = 0.0
    _taken_s: float = 0.0

    def note(self, case: Case, taken_s: float) -> None:
        self._usual_s += usual_s(case)
        self._taken_s += taken_s

    def expected_s(self, case: Case, delay_s: float) -> float:
        """Until cases have been measured, each attempt is taken to be longer by `delay_s`."""
        return usual_s(case) * (self._taken_s + _ATTEMPT_S + delay_s) / (self._usual_s + _ATTEMPT_S)

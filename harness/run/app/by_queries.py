"""Follows a program by comparing its result with the one that the user's queries expect."""

from collections import Counter
from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace

from harness.core.app.advice import Symptom
from harness.core.app.model import FEED
from harness.core.app.queries import RESULT
from harness.core.app.traffic import AppProfile
from harness.core.workload import ClientSpec
from harness.journals.app import AppAwaited
from harness.journals.comparison import Response, row_lines
from harness.run.app.control import Control
from harness.run.app.matching import Settled
from harness.run.app.results import ResultWatch

_HIT_POLL_S = 0.02
"""The inputs that are sent between a hit and the next poll may overwrite what it has lost."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ByQueries:
    """Implements `Matching`.

    Attributes:
        follow_reads: starts to wait for the first reads of the instances that start next.
        check_placement: raises UsageError if the program places its keys otherwise.
    """

    results: ResultWatch
    follow_reads: Callable[[], None]
    check_placement: Callable[[], None]
    hit_poll_s: float = _HIT_POLL_S

    @property
    def waits_for_reads(self) -> bool:
        return self.results.app.spec.input != FEED

    @property
    def hides_start(self) -> bool:
        return self.results.hides_start

    def prepared(self, client: ClientSpec) -> ClientSpec:
        return self.results.prepared(client)

    def note_restart(self) -> None:
        self.results.note_early_inputs()
        self.follow_reads()

    def baseline(self) -> Control:
        return self.results.control(self.check_placement)

    def may_repeat(self, control: Control, profile: AppProfile) -> bool:
        """Without ids, only a group that assigns the partitions rules repeats out."""
        del control
        return self.waits_for_reads and not profile.is_member

    def in_attempt(self) -> AbstractContextManager[None]:
        return self.results.in_case()

    def hold_inputs(self) -> None:
        self.results.hold_inputs()

    def save_input(self) -> None:
        self.results.save_input()

    def check_takeover(self) -> None:
        """Without inputs nothing shows a hang, and new ones could overwrite what was lost."""
        if not self.results.is_held:
            self.results.recovery.await_takeover()

    def settle(self, began_ns: int, *, is_followed: bool = False) -> Settled:
        del is_followed
        if self.results.is_held:
            return self._compare(began_ns)
        return Settled(is_stuck=not self.results.recovery.catch_up(began_ns=began_ns))

    def end_case(self) -> Settled:
        return self._compare()

    def failures(self, from_ns: int, until_ns: int) -> Counter[tuple[str, str]]:
        del until_ns
        return Counter({(RESULT, ""): self._differences(from_ns).count})

    def explained(self, symptom: Symptom, from_ns: int, until_ns: int) -> tuple[Symptom, list[str]]:
        del until_ns
        differences = self._differences(from_ns)
        rows = differences.rows[:1] if symptom.anomaly == RESULT else ()
        symptom = replace(
            symptom,
            kind=rows[0]["kind"] if rows else symptom.kind,
            is_overwritten=self.results.is_overwritten,
            is_reset=differences.is_reset,
        )
        return symptom, list(row_lines(rows))

    def end_load(self) -> None:
        self.results.end_input()

    def finish(self) -> tuple[AppAwaited, list[str]]:
        return self.results.finish(), []

    def _compare(self, began_ns: int = 0) -> Settled:
        results = self.results
        results.compare()
        if problem := " ".join(results.compared.problems) or results.latest.error:
            return Settled(problem=f"its result was not compared. {problem}", is_stuck=True)
        return Settled(is_stuck=not results.recovery.catch_up(began_ns=began_ns))

    def _differences(self, from_ns: int) -> Response:
        wrong = self.results.last_wrong
        return wrong[1] if wrong and wrong[0].time_ns > from_ns else Response()

"""The two ways to tell that a program has processed its inputs: by their ids, and by queries."""

from collections import Counter
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Protocol

from harness.core.app.advice import Symptom
from harness.core.app.traffic import AppProfile
from harness.core.workload import ClientSpec
from harness.journals.app import AppAwaited
from harness.run.app.control import Control


@dataclass(frozen=True, slots=True, kw_only=True)
class Settled:
    """The result of a wait after a fault.

    Attributes:
        problem: why the case has no result; empty if it has one.
        is_stuck: no further case can be tried.
    """

    problem: str = ""
    is_stuck: bool = False


class Matching(Protocol):
    """Everything in which a run with queries differs from one that follows ids.

    Attributes:
        waits_for_reads: no input may be sent until it is certain that the program will read it.
        hides_start: a loss of the first inputs would not show.
        hit_poll_s: how often to look for a fault's first hit.
    """

    @property
    def waits_for_reads(self) -> bool: ...

    @property
    def hides_start(self) -> bool: ...

    @property
    def hit_poll_s(self) -> float: ...

    def prepared(self, client: ClientSpec) -> ClientSpec:
        """Return one of the run's clients with the settings that this matching needs."""

    def note_restart(self) -> None:
        """The program is down in the case at its start."""

    def baseline(self) -> Control:
        """Watch the program without a fault, or raise UsageError."""

    def may_repeat(self, control: Control, profile: AppProfile) -> bool:
        """Return whether each instance may process every input."""

    def in_attempt(self) -> AbstractContextManager[None]:
        """Let `hold_inputs` take effect during a block."""

    def hold_inputs(self) -> None:
        """See `Application.hold_inputs`."""

    def save_input(self) -> None:
        """The run is about to delete the first input topic's records."""

    def check_takeover(self) -> None:
        """While an instance is down, look for a hang of the others."""

    def settle(self, began_ns: int, *, is_followed: bool = False) -> Settled:
        """Wait for all that a fault may have lost. Another may follow at once, if `is_followed`."""

    def end_case(self) -> Settled:
        """Make the checks that follow the last fault of a case."""

    def failures(self, from_ns: int, until_ns: int) -> Counter[tuple[str, str]]:
        """Count what seems wrong with the outputs of an interval, by anomaly and kind."""

    def explained(self, symptom: Symptom, from_ns: int, until_ns: int) -> tuple[Symptom, list[str]]:
        """Return a symptom with what the outputs show about it, and lines for the console."""

    def end_load(self) -> None:
        """With the load running, make the last waits of the run."""

    def finish(self) -> tuple[AppAwaited, list[str]]:
        """With the load stopped, return the result of those waits, and any problems."""

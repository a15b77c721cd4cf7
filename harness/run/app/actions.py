"""What the checklist can ask for. `harness.run.app.driver` carries it out, and returns a result."""

from collections.abc import Callable, Generator, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar

from harness.core.app.model import Application
from harness.core.cluster import Broker
from harness.journals.app import AppCase
from harness.run.injector import Active, Header

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Inject:
    """Returns the active fault, or None if it failed."""

    header: Header
    victims: Sequence[Broker]


@dataclass(frozen=True, slots=True)
class Heal:
    """Returns the evidence of the heal."""

    active: Active


@dataclass(frozen=True, slots=True)
class Wait:
    """Returns whether a condition has come true within the limit."""

    until: Callable[[], object]
    limit_s: float
    what: str
    poll_s: float = 0.3


@dataclass(frozen=True, slots=True)
class HoldInputs:
    """See `Application.hold_inputs`."""


@dataclass(frozen=True, slots=True)
class Freeze:
    """Stop all instances of some programs, so that their inputs pile up, or let them continue."""

    apps: Sequence[Application]
    is_on: bool


@dataclass(frozen=True, slots=True)
class CheckTakeover:
    """See `Matching.check_takeover`."""


@dataclass(frozen=True, slots=True)
class Settle:
    """See `Matching.settle`, whose result it returns."""

    began_ns: int
    is_followed: bool = False


@dataclass(frozen=True, slots=True)
class EndCase:
    """See `Matching.end_case`, whose result it returns."""


@dataclass(frozen=True, slots=True)
class Report:
    """Print lines, and journal a case that has ended. `reason` is why the run cannot be VALID."""

    lines: Sequence[str] = ()
    case: AppCase | None = None
    reason: str = ""


Action = Inject | Heal | Wait | HoldInputs | Freeze | CheckTakeover | Settle | EndCase | Report
Steps = Generator[Action, Any, T]
"""Yields actions, is sent the result of each, and returns a value."""

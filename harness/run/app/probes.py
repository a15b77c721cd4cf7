"""Rejects a setup in which faults on the program would prove nothing.

Where the first outputs raise a doubt, instances are frozen for a few seconds to settle it.
"""

import time
from collections.abc import Callable, Iterable, Sequence

from harness.core.app.model import FEED, Application
from harness.core.errors import UsageError
from harness.core.wait import occurs
from harness.run.app.control import Control
from harness.run.app.ledger import Ledger

_SHORT_S = 3.0
"""No group moves partitions within this time, since a session timeout is at least 6 s."""
_LONG_S = 30.0
_LATENCIES = 3
_REPEATED_SHARE = 0.3
"""An instance that started later may not have repeated every input yet."""
_SIGNAL_NS = 200_000_000
"""A process has stopped this long after SIGSTOP."""


def repeats_inputs(control: Control) -> bool:
    return control.repeated > _REPEATED_SHARE * control.total


def reject_launcher(app: Application, ledger: Ledger) -> None:
    """Raise UsageError if new inputs are processed while every instance is frozen."""
    if _works_without(app, app.instances.running(), any, _long_limit_s(ledger)):
        raise UsageError(
            "New inputs reached the output while every process of --app was frozen, so faults "
            "would not hit the program. The command only launches it, or another copy is running; "
            "stop that yourself. Start the program directly or, for a container, use --compose "
            "FILE --app-service NAME."
        )


def reject_redundant_instances(
    app: Application, ledger: Ledger, groups: Sequence[str], *, is_repeated: bool
) -> None:
    """Raise UsageError if every partition is processed whichever instance is frozen."""
    # One group divides a topic between instances, and they may compete for the rows of a feed.
    may_divide = app.spec.input == FEED or len(groups) == 1
    running = app.instances.running()
    if len(running) < 2 or (may_divide and not is_repeated):
        return
    may_take_over = len(groups) == 1 or (bool(groups) and not is_repeated)
    limit_s = _SHORT_S if may_take_over else _long_limit_s(ledger)
    if all(_works_without(app, [number], all, limit_s) for number in running):
        seen = f" Its groups are {', '.join(groups)}." if len(groups) > 1 else ""
        raise UsageError(
            f"Each of the {len(running)} instances processes every input, so one would hide the "
            f"losses of another.{seen} Use --app-instances 1, or let the instances share one "
            "consumer group."
        )


def _long_limit_s(ledger: Ledger) -> float:
    return min(_SHORT_S + _LATENCIES * ledger.latency_s, _LONG_S)


def _works_without(
    app: Application,
    numbers: Sequence[int],
    of_partitions: Callable[[Iterable[bool]], bool],
    limit_s: float,
) -> bool:
    """Freeze instances, and return whether inputs that are sent meanwhile arrive."""
    if app.spec.shares_output:
        # Another stage would write them.
        return False
    try:
        for number in numbers:
            app.instances.signal(number, "SIGSTOP")
        frozen_ns = time.monotonic_ns() + _SIGNAL_NS
        has_worked = occurs(
            lambda: of_partitions(app.processed_since(frozen_ns)),
            timeout_s=limit_s,
            stop=app.stop,
            what="outputs while instances are frozen",
        )
        states = {app.instances.state(number) for number in numbers}
        return has_worked and states == {"paused"}
    finally:
        for number in numbers:
            app.instances.signal(number, "SIGCONT")

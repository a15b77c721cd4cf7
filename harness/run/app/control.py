"""The baseline: a period that shows what the program does with its inputs without a fault."""

import threading
import time
from collections.abc import Callable, Collection
from dataclasses import dataclass

from harness.core.app.model import STUCK_AFTER_S, AppSpec
from harness.core.app.outputs import OutputRule, bits_of, output_text
from harness.core.errors import UsageError
from harness.core.wait import occurs, pause
from harness.journals.app import AppBaseline
from harness.run.app.ledger import Input, Ledger

CALM_S = 5.0
"""At the default rate, the inputs of this time have every key twice."""
_CALM_INPUTS, _SLOW_CALM_S = 100, 60.0
"""For a slow program, the baseline lasts until it has this many inputs, or this much longer."""
_SETTLE_S = 8.0
"""How long one output may lag behind another. A relay often polls its outbox every 5 s."""
LOST_S = 35.0
"""How long to wait for inputs that the program has worked past. Streams commits every 30 s."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Control:
    """Of the `total` inputs of the baseline, some were `lost`, and some `repeated`."""

    baseline: AppBaseline
    total: int
    lost: int
    repeated: int

    @property
    def sentence(self) -> str:
        """Why the run cannot go on; empty if it can."""
        is_lost = self.baseline.failure == "app-missing"
        what = f"{self.lost:,} were lost" if is_lost else f"{self.repeated:,} were repeated"
        return (
            f"Of {self.total:,} inputs in the baseline, {what}. This happens without any fault, "
            "so the run injected no more faults."
            if self.baseline.failure
            else ""
        )


def observe_control(
    spec: AppSpec,
    ledger: Ledger,
    stop: threading.Event,
    *,
    await_past: Callable[[int], bool],
    count_lost: Callable[[Collection[int]], int],
) -> Control:
    """Watch the inputs of the baseline, and apply the rule for the outputs to the ledger.

    Args:
        await_past: waits until the program has worked past a time; returns whether it has.
        count_lost: counts those of some missing inputs that the program will not get again.

    Raises:
        UsageError: it is unclear which outputs are required.
    """
    from_ns = time.monotonic_ns()
    least = ledger.acknowledged + _CALM_INPUTS
    pause(CALM_S, stop)
    occurs(lambda: ledger.acknowledged >= least, timeout_s=_SLOW_CALM_S, stop=stop, what="inputs")
    until_ns = time.monotonic_ns()
    is_past = await_past(until_ns)
    inputs = ledger.sent_between(from_ns, until_ns)
    if spec.stated_rule:
        ledger.require(spec.stated_rule)
    # A whole output may lag, as that of a relay does, for as long as the program may be still.
    if is_past and occurs(
        lambda: all(ledger.processed_since(until_ns)),
        timeout_s=spec.stuck_after_s,
        stop=stop,
        what="every required output to get past the baseline",
    ):
        _settle(spec, ledger, inputs.values(), stop)
    rule = spec.stated_rule or spec.inferred_rule({each.route for each in inputs.values()})
    ledger.require(rule or (spec.outputs,))
    is_complete = is_past and not stop.is_set()
    missing = {value: each for value, each in inputs.items() if not ledger.has_arrived(each)}
    ledger.lacks_in_control = bool(missing)
    may_lose = is_complete and spec.guarantee != "at-most-once"
    lost = count_lost(missing) if missing and may_lose else 0
    if is_complete and not (rule or lost):
        raise UsageError(_why_unclear(spec, inputs.values()))
    repeated = sum(each.is_repeated for each in inputs.values())
    is_repeating = repeated and is_complete and spec.guarantee != "at-least-once"
    baseline = AppBaseline(
        time_ns=time.monotonic_ns(),
        from_ns=from_ns,
        until_ns=until_ns,
        rule=rule or (),
        failure="app-missing" if lost else "app-duplicate" if is_repeating else None,
    )
    return Control(baseline=baseline, total=len(inputs), lost=lost, repeated=repeated)


def _why_unclear(spec: AppSpec, inputs: Collection[Input]) -> str:
    def reached(name: str) -> str:
        count = sum(bool(each.route & bits_of([name], spec.outputs)) for each in inputs)
        return f"{count:,} reached {output_text([name])}"

    words = [name.strip("()") for name in spec.outputs]
    return (
        f"It is unclear which outputs must have each input. Of {len(inputs):,} inputs without any "
        f"fault, {', '.join(map(reached, spec.outputs))}. Give --app-require {','.join(words)} if "
        f"each of them must have every input, or --app-require '{'|'.join(words)}' if one is "
        "enough. You can combine the two forms, and leave out an optional output."
    )


def _settle(
    spec: AppSpec, ledger: Ledger, inputs: Collection[Input], stop: threading.Event
) -> None:
    """Wait until the inputs have arrived and, if the rule must be inferred, it stays the same."""
    rule: OutputRule | None = None
    changed_s = time.monotonic()

    def is_settled() -> bool:
        nonlocal rule, changed_s
        if not all(map(ledger.has_arrived, inputs)):
            return False
        if (latest := spec.inferred_rule({each.route for each in inputs})) != rule:
            rule, changed_s = latest, time.monotonic()
        if spec.stated_rule or (rule and all(len(names) == 1 for names in rule)):
            return True
        return bool(rule) and time.monotonic() > changed_s + _SETTLE_S

    # A user who has raised the limit expects long delays.
    is_raised = spec.stuck_after_s > STUCK_AFTER_S
    occurs(
        is_settled,
        timeout_s=spec.stuck_after_s if is_raised else min(spec.stuck_after_s, LOST_S),
        stop=stop,
        what="the inputs of the baseline to reach all of their outputs",
    )

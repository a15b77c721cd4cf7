"""Watches the program before the first fault, to learn which outputs it writes an input to."""

import threading
import time
from collections import Counter

from harness.core.app import AppSpec
from harness.core.app_outputs import bits_of, infer_rule
from harness.core.wait import occurs, pause
from harness.journals.app import AppBaseline
from harness.run.app.ledger import Ledger

_SAMPLE_S = 3.0
"""At the default rate, the inputs of this time have every key."""
_SETTLE_S = 8.0
"""How long one output may lag behind another. A relay often polls its outbox every 5 s."""


def observe_baseline(spec: AppSpec, ledger: Ledger, stop: threading.Event) -> AppBaseline:
    """Return the rule for the outputs. If it must be inferred, wait for a sample of inputs."""
    until_ns, rule = time.monotonic_ns(), spec.stated_rule
    if rule is None:
        pause(_SAMPLE_S, stop)
        until_ns = time.monotonic_ns()
        rule = infer_rule(_settled_routes(spec, ledger, until_ns, stop), spec.outputs)
    return AppBaseline(time_ns=time.monotonic_ns(), until_ns=until_ns, rule=rule)


def _settled_routes(
    spec: AppSpec, ledger: Ledger, until_ns: int, stop: threading.Event
) -> Counter[int]:
    routes, changed_s = Counter[int](), time.monotonic()

    def is_settled() -> bool:
        nonlocal routes, changed_s
        if (latest := ledger.routes(until_ns)) != routes:
            routes, changed_s = latest, time.monotonic()
        if set(routes) == {bits_of(spec.outputs, spec.outputs)}:
            return any(ledger.processed_since(until_ns))
        return not ledger.unreached(until_ns) and time.monotonic() > changed_s + _SETTLE_S

    occurs(
        is_settled, timeout_s=spec.ready_within_s, stop=stop,
        what="the first inputs to reach all of their outputs",
    )  # fmt: skip
    return routes

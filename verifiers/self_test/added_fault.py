"""Add a fault to a copy of a run, to check that it does not hide an injected anomaly."""

from collections.abc import Mapping
from dataclasses import asdict
from functools import partial
from typing import Any

from harness.core.fault import FaultTraits
from harness.journals.faults import FAULT_EVENTS, FaultEvent
from verifiers.self_test.run_copy import RunCopy

HOLD_NS = 1_000_000_000


def add_fault(
    copy: RunCopy, name: str, broker: int, traits: FaultTraits, details: Mapping[str, Any]
) -> None:
    """Journal a confirmed fault after everything else in the run."""
    at_ns, evidence = copy.contents.after_ns, {"observed": True, "details": details}
    event = partial(FaultEvent, id="self-test", time_ns=at_ns)
    events = [
        event(event="decided", fault=name, victims=(broker,), traits=asdict(traits)),
        event(event="injected", evidence=evidence),
        event(event="healed", time_ns=at_ns + HOLD_NS, evidence={"observed": True}),
    ]
    if not (copy.path / FAULT_EVENTS.name).exists():
        copy.write(FAULT_EVENTS.name, b"")
    copy.add_lines(FAULT_EVENTS, events)

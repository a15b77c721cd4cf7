"""The windows in which the producer of a program's inputs may have bumped its epoch (KIP-360)."""

from collections.abc import Iterator

from harness.journals.run_dir import RunDir
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.causes.window import CauseWindow, S, at
from verifiers.oracle.causes import Cause, Effect
from verifiers.run_folder.broker_logs import broker_logs, entries_with, logged_ms, utc_offset_of

_RESPONSE_NS = 60 * S
"""The producer keeps sending until it has the rejection, or until `socket.timeout.ms`."""


def epoch_bumps(events: RunEvents) -> Iterator[CauseWindow]:
    """Yield a window for each second in which an input's batch expired or was rejected."""
    if events.run.app is None:
        return
    causes = [(at_ns, "expired") for at_ns in events.send_timeouts()]
    inputs = [f" in partition {name}-" for name in events.run.app.spec.inputs]
    for broker, log in broker_logs(RunDir(events.run.path)):
        utc_offset_ms = utc_offset_of(log)
        for line in entries_with("OutOfOrderSequenceException", log):
            at_ns = events.run_time_ns(logged_ms(line, utc_offset_ms), broker)
            if at_ns is not None and any(name in line for name in inputs):
                causes.append((at_ns, "was rejected"))
    for at_ns, verb in sorted({(at_ns // S * S, verb) for at_ns, verb in causes}):
        yield CauseWindow(
            cause=Cause.EPOCH_BUMP,
            text=f"a batch of inputs {verb} at {at(events, at_ns)}",
            at_ns=at_ns - S,
            from_ns=at_ns - S,
            to_ns=at_ns + _RESPONSE_NS,
            effect=Effect.NEW_EPOCH,
        )

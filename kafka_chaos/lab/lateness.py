"""Measure the host's scheduling delay while a claim times something."""

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from harness.core.wait import pause

_INTERVAL_S = 0.05


@dataclass(slots=True)
class Lateness:
    """The longest wake-up delay so far of a thread that sleeps 50 ms at a time."""

    longest_s: float = 0.0


@contextmanager
def measured_lateness() -> Iterator[Lateness]:
    """Measure scheduling delay for the duration of the context.

    The harness and the brokers share processors, so the delay limits the precision of any time
    that is measured meanwhile.
    """
    lateness, stop = Lateness(), threading.Event()

    def wake_up() -> None:
        due = time.monotonic() + _INTERVAL_S
        while not pause(due - time.monotonic(), stop):
            now = time.monotonic()
            lateness.longest_s = max(lateness.longest_s, now - due)
            due = now + _INTERVAL_S

    thread = threading.Thread(target=wake_up, daemon=True, name="lateness")
    thread.start()
    try:
        yield lateness
    finally:
        stop.set()
        thread.join()

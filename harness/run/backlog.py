"""Limit the backlog of a group or of the brokers, and wait for it at the end of a run."""

import threading
from collections import deque
from collections.abc import Sequence
from contextlib import suppress

from harness.core.errors import KafkaChaosError
from harness.core.wait import occurs, pause
from harness.run.client_process import ClientProcess
from harness.run.context import RunContext

_POLL_S = 1.0
_RATE_POLLS = 5
_CATCH_UP_S = 15.0
_MIN_LIMIT = 1000
_APPEND_S = 60.0


class Backlog:
    """Decides from the clients' counters, sampled once a second, whether producers must slow down.

    The limit is what the group would process in 15 s at its best rate so far. The producers return
    to their rate at half the limit.
    """

    def __init__(self) -> None:
        self.is_too_long = False
        self._processed: deque[int] = deque(maxlen=_RATE_POLLS + 1)
        self._best_per_s = 0.0

    def update(self, *, acked: int, processed: int) -> bool:
        """Take a sample, and return whether `is_too_long` has changed."""
        self._processed.append(processed)
        rate_per_s = (processed - self._processed[0]) / (_RATE_POLLS * _POLL_S)
        self._best_per_s = max(self._best_per_s, rate_per_s)
        limit = max(_MIN_LIMIT, _CATCH_UP_S * self._best_per_s)
        before = self.is_too_long
        self.is_too_long = acked - processed > (limit / 2 if before else limit)
        return self.is_too_long != before


def limit_backlog(context: RunContext, stop: threading.Event) -> None:
    """Slow the producers whenever the group's backlog is too long, until `stop` is set."""
    backlog = Backlog()
    producers = [client for client in context.clients if client.spec.role == "producer"]
    while not pause(_POLL_S, stop):
        acked, processed = _total(producers, "ok"), _total(context.clients, "processed")
        if not backlog.update(acked=acked, processed=processed):
            continue
        context.progress.say(
            f"The group is {acked - processed:,} records behind, so the producers slow down."
            if backlog.is_too_long
            else "The group has caught up, so the producers return to their rate."
        )
        _slow_producers(context, is_slow=backlog.is_too_long)


def end_full_speed(context: RunContext, after_s: float, stop: threading.Event) -> None:
    """Slow the producers after `after_s` or a stop. At full speed, followers may never catch up."""
    pause(after_s, stop)
    _slow_producers(context, is_slow=True)


def await_appended(context: RunContext) -> None:
    """Wait until the logs stop growing. A producer with acks=0 may exit before its data is read."""
    ends: deque[list[dict[int, int]]] = deque(maxlen=2)

    def is_unchanged() -> bool:
        ends.append([context.cluster.log_ends(topic) for topic in context.topics])
        return len(ends) == 2 and ends[0] == ends[1]

    occurs(
        is_unchanged,
        timeout_s=min(_APPEND_S, context.wait_limit_s),
        interval_s=_POLL_S,
        stop=context.stop,
        what="the brokers to append the last records",
    )


def _slow_producers(context: RunContext, *, is_slow: bool) -> None:
    """Make the producers send a few records per second, or return to their rate."""
    for client in tuple(context.clients):
        if client.spec.role == "producer":
            # The run reports a client that has exited.
            with suppress(KafkaChaosError):
                client.order({"do": "slow", "is_slow": is_slow})


def _total(clients: Sequence[ClientProcess], counter: str) -> int:
    return sum(int(client.counts.get(counter, 0)) for client in tuple(clients))

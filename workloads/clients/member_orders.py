"""The commands with which the harness pauses a group member at a chosen step.

One JSON object per line on stdin:

    {"do": "hold", "before": …, "count": n, "order": …}   hold before the n-th such step from now;
                                  replies between two polls
    {"do": "held", "order": …}    replies with the member's state once it is holding
    {"do": "go", "order": …}      resumes
    {"do": "freeze", "limit_s": …, "order": …}   replies, stops the process until SIGCONT or the
                                  limit, and then ends any hold
    {"do": "hurry", "order": …}   ends simulated work; replies between two polls
"""

import os
import queue
import signal
import subprocess
from collections import Counter
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from harness.core.workload import Act
from workloads.clients.control import Control

_HOLD_POLL_S = 0.02


class MemberOrders:
    """Counts a member's steps, and holds it at the requested one.

    `state` returns the reply to `held`, and `report` prints progress during a hold. `hold` is an
    initial hold: {"before": "processing" or "commit", "count": n}.
    """

    def __init__(
        self,
        control: Control,
        *,
        state: Callable[[], Mapping[str, object]],
        report: Callable[[], None],
        hold: Mapping[str, Any] | None = None,
    ) -> None:
        self.is_hurried = False
        self._control = control
        self._state = state
        self._report = report
        self._hold = hold
        self._steps: Counter[Act] = Counter()

    def take(self) -> None:
        """Handle commands between two polls. `held` and `go` stay queued until a hold."""
        for order in list(self._control.taken_orders()):
            if order["do"] == "hold":
                count = self._steps[order["before"]] + order["count"]
                self._hold = {"before": order["before"], "count": count}
            elif order["do"] == "hurry":
                self.is_hurried = True
            elif order["do"] == "freeze":
                self._hold = None
                self._freeze(order)
                continue
            else:
                self._control.orders.put(order)
                continue
            self._control.answer({"reply": order["order"]})

    def step(self, step: Act) -> bool:
        """Count a step, hold if requested, and return whether to continue."""
        self._steps[step] += 1
        hold = self._hold
        if hold is not None and (hold["before"], hold["count"]) == (step, self._steps[step]):
            self._hold = None
            self._wait()
            return not self._control.stop.is_set()
        # A stopping member finishes its current poll, which may already be committed.
        return not self._control.orphaned.is_set()

    def _wait(self) -> None:
        while not self._control.stop.is_set():
            self._report()
            try:
                order = self._control.orders.get(timeout=_HOLD_POLL_S)
            except queue.Empty:
                continue
            if order["do"] == "held":
                self._control.answer({"reply": order["order"], **self._state()})
            elif order["do"] == "go":
                self._control.answer({"reply": order["order"]})
                return
            elif order["do"] == "freeze":
                self._freeze(order)
                return

    def _freeze(self, order: Mapping[str, Any]) -> None:
        self._control.answer({"reply": order["order"]})
        _stop_processes(order["limit_s"])


def _stop_processes(limit_s: float) -> None:
    """Stop this process and any external client that it started.

    A watchdog resumes them after the limit, so that they can exit if the harness has died.
    """
    # A negative pid is a process group. The harness gives each client its own.
    target = -os.getpid() if os.getpgrp() == os.getpid() else os.getpid()
    watchdog = subprocess.Popen(  # noqa: S603 (fixed text and two numbers)
        ["/bin/sh", "-c", f"sleep {int(limit_s)}; kill -s CONT -- {target}"],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        start_new_session=True,
    )
    os.kill(target, signal.SIGSTOP)
    with suppress(ProcessLookupError):
        os.killpg(watchdog.pid, signal.SIGKILL)

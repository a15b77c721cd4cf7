"""The run's own producers and observers around a program. One that has stopped is replaced."""

import os
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any

from harness.cluster.protocol.admin import Admin
from harness.core.app.formats import AppFormats
from harness.core.app.model import DUMP, FEED, AppSpec
from harness.core.wait import occurs
from harness.core.workload import ClientSpec
from harness.journals.app import AppEvent, ClientReplaced
from harness.run.app.throttle import Throttle
from harness.run.client_process import ClientProcess
from harness.run.context import RunContext

Ends = dict[str, dict[int, int]]
"""Last stable offsets, by topic and partition."""

_FIRST_INPUTS_S = 15.0
_DUMP_S = 20.0
_STOPPED_S = 15.0
"""A client that has work to do, and has done none for this long, has stopped."""
_CURRENT_S = 3.0
"""A client reports once a second."""
_ENDS_EVERY_S = 5.0


@dataclass(slots=True, kw_only=True)
class OwnClients:
    """The clients that gather the evidence about a program.

    Attributes:
        follow: takes the histories of the producers and observers.
        settings: those that all of them get, besides `formats`.
        prepared: adds what the matching of inputs and outputs needs of a client.
        replaced_ns: when the latest was replaced.
        keeps_producers: False once the run is about to stop them.
    """

    spec: AppSpec
    context: RunContext
    admin: Admin
    follow: Callable[[Sequence[Path]], None]
    throttle: Throttle
    formats: AppFormats
    settings: dict[str, object]
    record: Callable[[AppEvent], None]
    prepared: Callable[[ClientSpec], ClientSpec] = lambda client: client
    producers: list[ClientProcess] = field(default_factory=list)
    observers: list[ClientProcess] = field(default_factory=list)
    replaced_ns: int = 0
    keeps_producers: bool = True
    _since: dict[tuple[int, object], tuple[object, float]] = field(default_factory=dict)
    _ends: Ends = field(default_factory=dict)
    _ends_s: float = 0.0

    def start_producers(self, clients: Sequence[ClientSpec]) -> None:
        """Later calls do nothing."""
        if self.producers:
            return
        self.producers = self._start([each for each in clients if each.role == "producer"])
        self.follow([client.history for client in self.producers])
        self.throttle.take(self.producers)
        if self.spec.input != FEED:
            occurs(
                lambda: all(each.counts.get("ok") or each.failure() for each in self.producers),
                timeout_s=_FIRST_INPUTS_S,
                stop=self.context.stop,
                what="the first inputs",
            )

    def start_others(self, clients: Sequence[ClientSpec]) -> None:
        others = self._start([each for each in clients if each.role != "producer"])
        self.observers += [client for client in others if client.spec.role == "observer"]
        self.follow([client.history for client in self.observers])

    def _start(self, clients: Sequence[ClientSpec]) -> list[ClientProcess]:
        shared = {"cwd": os.getcwd(), "app_formats": asdict(self.formats), **self.settings}
        return self.context.start_clients(
            [self.prepared(client.with_settings(**shared)) for client in clients]
        )

    @property
    def dump(self) -> Mapping[str, Any]:
        """The latest report of the dump's observer; empty without one."""
        return next((o.counts for o in self.observers if DUMP in o.spec.settings["outputs"]), {})

    def await_dump(self, stop: threading.Event) -> bool:
        """Wait for a dump that begins after this call; return whether one succeeded."""
        since_s = time.monotonic()
        return DUMP in self.spec.outputs and occurs(
            lambda: self.dump.get("dump_began_s", 0) > since_s and not self.dump["problem"],
            timeout_s=_DUMP_S,
            stop=stop,
            what="another dump",
        )

    def replace_stopped(self) -> None:
        """Call this about once a second."""
        for clients in (self.producers if self.keeps_producers else [], self.observers):
            for number, client in enumerate(clients):
                if client.is_running and not client.was_asked_to_stop and self._has_stopped(client):
                    clients[number] = self._replaced(client)
                    self.throttle.take(self.producers)

    def confirm_silence(self) -> Ends | None:
        """Return the ends of the output topics if all clients work, and have read up to those."""
        asked_ns, ends = time.monotonic_ns(), self._stable_ends()
        everyone = (*self.producers, *self.observers)

        def is_confirmed() -> bool:
            are_alive = all(each.counts.get("t_ns", 0) > asked_ns for each in everyone)
            return are_alive and not any(self._unread(each, ends) for each in self.observers)

        counts = map(self.context.cluster.partition_count, ends)
        is_complete = [len(own) for own in ends.values()] == list(counts)
        return (
            ends
            if is_complete
            and occurs(
                is_confirmed,
                timeout_s=_CURRENT_S,
                stop=self.context.stop,
                what="the run's own clients",
            )
            else None
        )

    def _has_stopped(self, client: ClientProcess) -> bool:
        counts = client.counts
        if self._lasts(client, "report", counts.get("t_ns", 0)):
            return True
        if client.spec.role == "producer":
            # A feed waits for the program.
            is_sending = counts.get("pending") and self.spec.input != FEED
            is_stuck = self._lasts(client, "acks", counts["ok"] if is_sending else None)
        else:
            if self.spec.written_topics and time.monotonic() > self._ends_s + _ENDS_EVERY_S:
                self._ends, self._ends_s = self._stable_ends(), time.monotonic()
            unread = self._unread(client, self._ends)
            places = [(topic, number) for topic, own in self._ends.items() for number in own]
            is_stuck = any([self._lasts(client, place, unread.get(place)) for place in places])
        return is_stuck and self.context.cluster.has_full_isr(self.context.topics)

    def _lasts(self, client: ClientProcess, key: object, state: object) -> bool:
        """Return whether a state other than None has stayed the same for too long."""
        now_s, own = time.monotonic(), (client.spec.process, key)
        if state is None or self._since.get(own, (None, 0.0))[0] != state:
            self._since[own] = state, now_s
        return now_s > self._since[own][1] + _STOPPED_S

    def _unread(self, observer: ClientProcess, ends: Ends) -> dict[tuple[str, int], int]:
        """Return an observer's position in each of its partitions that has more to read."""
        positions = {
            (topic, n): offset for topic, n, offset in observer.counts.get("positions", ())
        }
        return {
            (topic, number): positions.get((topic, number), 0)
            for topic in observer.spec.settings["outputs"]
            for number, end in ends.get(topic, {}).items()
            if positions.get((topic, number), 0) < end
        }

    def _stable_ends(self) -> Ends:
        ends: Ends = {topic: {} for topic in self.spec.written_topics}
        places = [(t, n) for t in ends for n in range(self.context.cluster.partition_count(t))]
        for (topic, number), mark in self.admin.high_watermarks(places, stable=True).items():
            ends[topic][number] = mark.offset
        return ends

    def _replaced(self, client: ClientProcess) -> ClientProcess:
        process = client.spec.process
        self.context.progress.say(f"The run's own {client.spec.role} has stopped, and is replaced.")
        self.throttle.ignore_burst()
        formats = replace(self.formats, clock=self.throttle.clock or self.formats.clock)
        resumed = self.context.resume_client(client, app_formats=asdict(formats))
        self._since = {key: value for key, value in self._since.items() if key[0] != process}
        self.replaced_ns = time.monotonic_ns()
        self.record(ClientReplaced(time_ns=self.replaced_ns, process=process))
        return resumed

"""The state shared by the parts of a run: cluster, clients, phases and run folder."""

import math
import os
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Protocol

from harness.cluster.kafka_cluster import KafkaCluster
from harness.core.clients.library import ClientLibrary, ClientRuntime
from harness.core.cluster import TopicSpec
from harness.core.contract import Contract
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, KafkaChaosError
from harness.core.support.progress import Progress
from harness.core.wait import waiting_for
from harness.core.workload import ClientSpec
from harness.journals.clients import CLIENT_EXITS
from harness.journals.run_dir import RunDir
from harness.journals.run_info import PhaseInfo
from harness.processes.guarded import GUARD
from harness.run.client_host import by_process
from harness.run.client_process import ClientProcess, start_together, stop_all
from harness.run.forks import Forks
from harness.run.guard.of_client import guard_client
from harness.run.guard.server import Guard
from harness.run.neighbours import Neighbours
from harness.run.parts import Closing, RunParts

_STARTING_AT_ONCE = 2 * (os.cpu_count() or 1)
"""Dozens of interpreters that load a library at once make the brokers miss their heartbeats."""
_WAITS_FOR = {
    "start": "the cluster to start",
    "steady": "the clients to start",
    "heal": "all faults to be healed",
    "recover": "the cluster to recover and the clients to finish",
    "final": "the final read",
    "stop": "logs to be collected and the cluster to be released",
}
"""Reported when a phase takes long and no more specific wait is in progress."""


class Phases:
    """Records the start and end of each phase in run.json."""

    def __init__(self, run_dir: RunDir, progress: Progress) -> None:
        self._run_dir = run_dir
        self._progress = progress
        self.entries: list[PhaseInfo] = []

    @contextmanager
    def __call__(self, name: str, waits_for: str = "") -> Iterator[None]:
        """Run the block as the named phase, which reports what it `waits_for` if it takes long."""
        waits_for = waits_for or _WAITS_FOR.get(name, "")
        place = len(self.entries)
        self.entries.append(PhaseInfo(name=name, from_ns=time.monotonic_ns()))
        self._progress.phase(name)
        self._record()
        try:
            with waiting_for(waits_for) if waits_for else nullcontext():
                yield
        finally:
            self.entries[place] = replace(self.entries[place], to_ns=time.monotonic_ns())
            self._record()

    def _record(self) -> None:
        # Healing and clean-up must not depend on a write. The next one has all phases again.
        with suppress(OSError):
            self._run_dir.update(phases=self.entries)


@dataclass(slots=True, kw_only=True)
class RunContext:
    """A running cluster, its clients and the run folder.

    Attributes:
        run_id: 16 hex digits, included in every record.
        stop: set to end the run early.
        give_up: ends the run early, and lets it raise an error in place of a verdict.
        client: the library that client processes must load; None for the built-in one.
        ended_early: whether an error ended the run before its plan was complete.
        reasons: why the run cannot be VALID.
        left_down: node ids of brokers that are deliberately not restored or waited for.
        spoils_cluster: the run leaves topics and groups that only a reset removes.
        replaced_unreplicated: topics that a Compose file had created with a single replica.
        deadline_s: when the run must have ended, on the monotonic clock.
        wait_limit_s: see `Scenario`.
        neighbours, forks: what it shares with the other lanes of a search, if it is one.
        host_cluster: for a lane of a program, the cluster that its own is a part of.
        fault_state: the first entries of that of each fault.
        parts: what acts between the faults and in the run's ending.
    """

    cluster: KafkaCluster
    run_dir: RunDir
    run_id: str
    seed: int
    topics: tuple[str, ...]
    phase: Phases
    progress: Progress
    stop: threading.Event
    give_up: Callable[[KafkaChaosError], None] = lambda _: None
    client: ClientLibrary | None = None
    runtime: ClientRuntime = field(default_factory=ClientRuntime)
    ended_early: bool = False
    reasons: list[str] = field(default_factory=list)
    clients: list[ClientProcess] = field(default_factory=list)
    left_down: set[int] = field(default_factory=set)
    spoils_cluster: bool = False
    replaced_unreplicated: tuple[str, ...] = ()
    deadline_s: float = math.inf
    wait_limit_s: float = math.inf
    neighbours: Neighbours = field(default_factory=Neighbours)
    forks: Forks | None = None
    host_cluster: KafkaCluster | None = None
    fault_state: dict[str, Any] = field(default_factory=dict)
    parts: RunParts = field(default_factory=RunParts)
    _guard: Guard | None = None

    def start_clock(self) -> None:
        """Record the start of the load, the zero of all times in the console and the report."""
        origin_ns = time.monotonic_ns()
        self.run_dir.update(origin_ns=origin_ns)
        self.progress.load_started(origin_ns)

    def start_clients(
        self, specs: Sequence[ClientSpec], *, per_process: int = 1
    ) -> list[ClientProcess]:
        """Start the clients; raise EnvironmentBroken if one loads the wrong library."""
        processes: list[list[ClientProcess]] = []
        for together in by_process(specs, per_process):
            if len(processes) >= _STARTING_AT_ONCE:
                self._require_library(processes[-_STARTING_AT_ONCE])
            runtime = self.runtime if _is_tested(together[0]) else ClientRuntime()
            clients = [(spec, self._settings_of(spec)) for spec in together]
            processes.append(start_together(clients, self.run_dir, runtime, self.forks))
            self.clients += processes[-1]
        started = [client for process in processes for client in process]
        self._require_library(started)
        return started

    def _client_guard(self) -> str:
        """Return the name of the guard, if the tested client is a command of the user's."""
        if self._guard is None and self.client and self.client.kind == "command":
            say = self.progress.say
            self._guard = guard_client(self.client.command, self.cluster, self.give_up, say)
            self.parts.add(Closing(self._guard.close))
        return self._guard.variables.get(GUARD, "") if self._guard else ""

    def resume_client(self, stopped: ClientProcess, **settings: object) -> ClientProcess:
        """Kill a client that has stopped working, and start one that continues its history."""
        stopped.kill()
        spec = stopped.spec.with_settings(**settings)
        given = self._settings_of(spec) | {"resumes": True}
        resumed = ClientProcess(spec, given, self.run_dir)
        self.clients[self.clients.index(stopped)] = resumed
        return resumed

    def _require_library(self, clients: Sequence[ClientProcess]) -> None:
        for client in clients:
            if self.client is not None and _is_tested(client.spec):
                client.require_library(self.client)

    def _settings_of(self, spec: ClientSpec) -> dict[str, Any]:
        # The clients around a user's program gather the evidence about it.
        is_hit = _is_tested(spec) and "app_formats" not in spec.settings
        access = self.cluster.client_access if is_hit else self.cluster.access
        guard = self._client_guard() if is_hit else ""
        return {
            **spec.settings,
            **({"guard": guard} if guard else {}),
            "process": spec.process,
            "role": spec.role,
            "run_id": self.run_id,
            "seed": self.seed,
            **access.to_json(),
            "history": str(self.run_dir.raw_history / f"process-{spec.process}.arrows"),
        }

    def partitions_added(self, topic: str, before: int, after: int) -> None:
        """Tell the clients that follow a topic's partition count about its new partitions."""
        if self.runtime.command:
            # The protocol of foreign clients cannot extend an assignment or request metadata.
            return
        for client in self.clients:
            settings = client.spec.settings
            if settings.get("follows_partitions") and settings.get("topic") == topic:
                # The run reports a client that has exited.
                with suppress(ClusterBroken):
                    client.order({"do": "use_partitions", "before": before, "after": after})

    def report_counts(self) -> None:
        """Report the sum of the clients' counters."""
        total: dict[str, int] = {}
        for client in self.clients:
            for key, value in client.counts.items():
                if isinstance(value, int) and not isinstance(value, bool) and key != "t_ns":
                    total[key] = total.get(key, 0) + value
        self.progress.counts(total)

    def note(self, sentences: Sequence[str]) -> None:
        """Add reasons why the run cannot be VALID."""
        self.reasons += [sentence for sentence in sentences if sentence not in self.reasons]

    def note_failures(self) -> bool:
        """Add a reason for each client that exited unexpectedly; return whether any did."""
        failures = [failure for client in self.clients if (failure := client.failure())]
        self.note(failures)
        return bool(failures)

    def stop_clients(self, role: str, *, limit_s: float, patience_s: float | None = None) -> None:
        """Stop all clients with a role; see `stop_all` for the two time limits."""
        chosen = [c for c in self.clients if c.spec.role == role and not c.was_killed]
        self.note(stop_all(chosen, timeout_s=limit_s, patience_s=patience_s))

    def abandon_clients(self) -> None:
        """Close the parts, stop any clients that still run, and record how each one exited."""
        try:
            self.parts.close()
        finally:
            self._stop_remaining()

    def _stop_remaining(self) -> None:
        left = [client for client in self.clients if client.is_running]
        self.note(stop_all(left, timeout_s=10.0))
        CLIENT_EXITS.append(self.run_dir.path, (client.ending() for client in self.clients))
        # All clients load the same library.
        for client in self.clients:
            if client.library:
                checkout = {"checkout": self.runtime.checkout} if self.runtime.checkout else {}
                self.run_dir.update(client_versions=client.library | checkout)
                break


def _is_tested(client: ClientSpec) -> bool:
    """The others gather evidence, which must not depend on the library under test."""
    return client.role not in ("reader", "observer")


class Run(Protocol):
    """What a `Runner` executes: a scenario or a claim."""

    @property
    def name(self) -> str:
        """The registered name."""

    @property
    def cluster(self) -> ClusterSpec:
        """The cluster to start."""

    @property
    def client(self) -> ClientLibrary | None:
        """The client library; None for the built-in one."""

    @property
    def contract(self) -> Contract:
        """The settings that determine Kafka's guarantees."""

    @property
    def full_isr_within_s(self) -> float:
        """The time allowed for all ISRs to be full again after healing."""

    def topics(self, seed: int) -> tuple[TopicSpec, ...]:
        """Return the topics to create."""

    def readers(self) -> tuple[ClientSpec, ...]:
        """Return the clients for the final read."""

    def described(self) -> Mapping[str, Any]:
        """Return the run.json fields specific to this kind of run."""

    def again(self, run: Path, seed: int) -> str:
        """Return the command line that repeats the run in the given folder."""

    def plan_json(self, seed: int) -> str:
        """Return plan.json, byte-identical for a seed; raise UsageError if there is no plan."""

    def carry_out(self, context: RunContext) -> None:
        """Run the load and faults. All faults are healed on return.

        Raises:
            ClusterBroken: the cluster was unhealthy before any fault.
            HealFailed: a fault could not be healed.
        """

"""Producers and consumers for claim scripts."""

import threading
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from harness.core.errors import ClusterBroken, PreconditionUnmet, WaitTimeout
from harness.core.wait import wait_until
from harness.core.workload import ClientSpec, Role
from harness.journals.lab import BatchNote, LabNote
from harness.journals.parsing import parse
from harness.run.client_process import ClientProcess
from harness.run.context import RunContext
from workloads.send_poll import FIRST_PRODUCER

WAIT_S = 60.0
"""The default timeout for a precondition."""
POLL_S = 0.05
_PROCESSES_PER_KIND = 100


def patient(seconds: int) -> dict[str, int]:
    """Return producer settings that wait `seconds` for replication before retrying.

    The leader waits `request.timeout.ms` for its followers. librdkafka's `socket.timeout.ms` must
    be longer for the leader's response to arrive.
    """
    return {"request.timeout.ms": 1000 * seconds, "socket.timeout.ms": 2000 * seconds}


def await_precondition(
    condition: Callable[[], object],
    *,
    what: str,
    timeout_s: float = WAIT_S,
    interval_s: float = POLL_S,
    stop: threading.Event | None = None,
) -> float:
    """Wait for a precondition; return the seconds it took, or raise PreconditionUnmet."""
    begin = time.monotonic()
    try:
        wait_until(condition, timeout_s=timeout_s, interval_s=interval_s, what=what, stop=stop)
    except WaitTimeout as error:
        raise PreconditionUnmet(str(error)) from error
    return time.monotonic() - begin


def start_client(
    context: RunContext, first: int, module: str, settings: Mapping[str, Any]
) -> ClientProcess:
    """Start a client with the next free process number from `first`."""
    taken = [client.spec.process for client in context.clients]
    process = max([p + 1 for p in taken if first <= p < first + _PROCESSES_PER_KIND], default=first)
    role: Role = "producer" if first == FIRST_PRODUCER else "consumer"
    spec = ClientSpec(process=process, role=role, module=module, settings=settings)
    (client,) = context.start_clients([spec])
    return client


@dataclass(frozen=True, slots=True, kw_only=True)
class Batch:
    """The outcome of a named set of records.

    `failed` records were certainly not written; `unknown` ones may have been. `first_offset` and
    `end_offset` (exclusive) span the acknowledged offsets, and are None if there are none.
    """

    name: str
    acked: int
    failed: int
    unknown: int
    errors: dict[str, int] = field(default_factory=dict)
    first_offset: int | None = None
    end_offset: int | None = None


def await_reply(
    client: ClientProcess, order: int, *, timeout_s: float, what: str
) -> dict[str, Any]:
    """Wait for the reply to a command; raises ClusterBroken if the client fails first."""

    def poll_reply() -> dict[str, Any] | None:
        if failure := client.failure():
            raise ClusterBroken(failure)
        return client.reply(order)

    return wait_until(poll_reply, timeout_s=timeout_s, interval_s=POLL_S, what=what)


class PendingBatch:
    """A batch whose records do not all have an outcome yet."""

    def __init__(
        self,
        name: str,
        client: ClientProcess,
        order: int,
        note: Callable[[LabNote], None],
        *,
        begun_ns: int | None = None,
    ) -> None:
        self.name = name
        self._client = client
        self._order = order
        self._note = note
        self._begun_ns = time.monotonic_ns() if begun_ns is None else begun_ns

    @property
    def is_settled(self) -> bool:
        """Whether every record has an outcome, which may be "unknown"."""
        return self._client.reply(self._order) is not None

    def settle(self, *, timeout_s: float = WAIT_S) -> Batch:
        """Wait until every record has an outcome."""
        what = f"the batch {self.name!r}"
        reply = await_reply(self._client, self._order, timeout_s=timeout_s, what=what)
        note = parse(BatchNote, {**reply, "name": self.name, "begun_ns": self._begun_ns})
        self._note(note)
        acked = [(first, count) for _, first, count in note.ok if first is not None]
        ok, info, fail = note.counts
        return Batch(
            name=self.name,
            acked=ok,
            failed=fail,
            unknown=info,
            errors=dict(note.errors),
            first_offset=min((first for first, _ in acked), default=None),
            end_offset=max((first + count for first, count in acked), default=None),
        )


class LabProducer:
    """A producer in a separate process."""

    def __init__(
        self,
        client: ClientProcess,
        note: Callable[[LabNote], None],
        before: Callable[[str], None] = lambda _: None,
    ) -> None:
        self._client = client
        self._note = note
        self._before = before
        self._flow, self._flows_since_ns = "flow", 0

    @property
    def acked(self) -> int:
        """The number of acknowledged records; lags by about a second."""
        return int(self._client.counts.get("ok", 0))

    def begin(self, name: str, count: int, *, partition: int | None = None) -> PendingBatch:
        """Send records without waiting, to the producer's default partition or to `partition`."""
        self._before(f"send {count} records, {name!r}")
        destination = {} if partition is None else {"partition": partition}
        order = self._client.order({"do": "send", "count": count, **destination})
        return PendingBatch(name, self._client, order, self._note)

    def send(self, name: str, count: int, *, timeout_s: float = WAIT_S) -> Batch:
        """Send records and wait for their outcome."""
        return self.begin(name, count).settle(timeout_s=timeout_s)

    def flow(self, name: str, rate_per_s: float) -> "LabProducer":
        """Send records continuously until `halt`."""
        self._before(f"send {rate_per_s:g} records a second, {name!r}")
        self._flow, self._flows_since_ns = name, time.monotonic_ns()
        self._client.order({"do": "flow", "rate_per_s": rate_per_s})
        return self

    def halt(self) -> PendingBatch:
        """Stop the flow. Records in flight still get an outcome."""
        order = self._client.order({"do": "halt"})
        return PendingBatch(
            self._flow, self._client, order, self._note, begun_ns=self._flows_since_ns
        )


class LabConsumer:
    """A consumer that reads one partition from the beginning."""

    def __init__(self, client: ClientProcess) -> None:
        self._client = client

    @property
    def polled(self) -> int:
        """The number of records polled; lags by about a second."""
        return int(self._client.counts.get("polled", 0))

    def await_polled(self, count: int, *, timeout_s: float = WAIT_S) -> None:
        wait_until(
            lambda: self.polled >= count, timeout_s=timeout_s, what=f"{count} records polled"
        )

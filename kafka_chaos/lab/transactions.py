"""Transactional producers for claim scripts, and expectations about their transactions."""

from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass
from random import Random

from confluent_kafka import Consumer, KafkaException, TopicPartition

from faults.scheduling.targets import TransactionCoordinatorOf
from harness.cluster.protocol.admin import CLIENT_CONFIG
from harness.core.cluster import Broker
from harness.core.errors import PreconditionUnmet
from harness.core.wait import wait_until
from harness.journals.lab import LabNote
from harness.run.client_process import ClientProcess
from harness.run.context import RunContext
from kafka_chaos.lab.clients import WAIT_S, Batch, PendingBatch, await_reply
from kafka_chaos.lab.finding import Finding, confirmed, expectation, refuted, unknown
from kafka_chaos.lab.recorded import RecordedRun

TIMEOUT_S = 5 * WAIT_S
"""`transaction.timeout.ms`: no coordinator aborts a transaction while its script waits."""
_REQUEST_S = 5.0


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class LabTransactor:
    """A transactional producer in a separate process.

    Ending a transaction returns its records as a batch, which are `acked` if it committed.
    """

    transactional_id: str
    client: ClientProcess
    context: RunContext
    note: Callable[[LabNote], None]
    before: Callable[[str], None]

    def send(self, count: int) -> "LabTransactor":
        """Send records to the partitions in turn, beginning a transaction if none is open."""
        self.before(f"send {count} records in a transaction")
        order = self.client.order({"do": "send", "count": count})
        what = f"{count} records of a transaction to be acknowledged"
        reply = await_reply(self.client, order, timeout_s=2 * WAIT_S, what=what)
        if reply["acked"] != count:
            raise PreconditionUnmet(f"{reply['acked']} of {count} records were acknowledged")
        return self

    def commit(self, name: str) -> Batch:
        """Commit the transaction; raise PreconditionUnmet unless that is acknowledged."""
        batch = self._end("commit", name)
        if not batch.acked:
            raise PreconditionUnmet(f"the commit of {name!r} failed: {', '.join(batch.errors)}")
        return batch

    def abort(self, name: str) -> Batch:
        return self._end("abort", name)

    def take_over(self, name: str) -> Batch:
        """Let a second producer take the id; the first then sends more and tries to commit.

        Later transactions are the second producer's.
        """
        return self._end("takeover", name)

    def coordinator(self) -> Broker | None:
        target = TransactionCoordinatorOf(self.transactional_id)
        return next(iter(target.choose(self.context.cluster, Random(0))), None)  # noqa: S311 (unused)

    def _end(self, ending: str, name: str) -> Batch:
        self.before(f"{ending} of {name!r}")
        order = self.client.order({"do": "end", "ending": ending})
        return PendingBatch(name, self.client, order, self.note).settle(timeout_s=2 * WAIT_S)


def last_stable_offsets(context: RunContext, partitions: int) -> list[int]:
    """Return the end of each partition for a read_committed consumer."""
    config = {"group.id": "kafka-chaos-unused", "isolation.level": "read_committed"}
    with closing(
        Consumer({**CLIENT_CONFIG, **context.cluster.access.config(), **config})
    ) as client:

        def request() -> list[int] | None:
            with suppress(KafkaException):
                return [
                    client.get_watermark_offsets(
                        TopicPartition(context.topics[0], partition), timeout=_REQUEST_S
                    )[1]
                    for partition in range(partitions)
                ]
            return None

        return wait_until(request, timeout_s=WAIT_S, what="the last stable offsets")


@expectation
def reads_committed(run: RecordedRun, *batches: str) -> Finding:
    """Expect that the final read has every record of these committed transactions."""
    if missing := [name for name in batches if name not in run.batches]:
        return unknown(f"The transaction {missing[0]!r} was not run.")
    values = frozenset[int]().union(*(run.batches[name].acked for name in batches))
    message = f"{len(values & run.final):,} of {len(values):,} committed records were read."
    if values and values <= run.final:
        return confirmed(message)
    return unknown(message) if run.unchecked or not values else refuted(message)


@expectation
def reads_aborted(run: RecordedRun, batch: str) -> Finding:
    """Expect that the final read has records of a transaction that was never committed."""
    sent = run.batches.get(batch)
    if sent is None or not sent.failed:
        return unknown(f"The transaction {batch!r} was not aborted.")
    read = sent.failed & run.final
    message = f"{len(read):,} of the {len(sent.failed):,} records of {batch!r} were read."
    if read:
        return confirmed(message)
    return unknown(message) if run.unchecked else refuted(message)

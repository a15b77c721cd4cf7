"""`Lab`, through which a claim's script produces, consumes, injects faults and waits.

Each fault is journaled before it is injected and confirmed before the next step. Every wait has a
timeout; if it expires, a precondition is unmet and the claim's outcome is UNKNOWN.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from typing import Any

from harness.core.clients.library import ClientLibrary
from harness.core.contract import Contract
from harness.core.coordinators import transactional_id_in_run
from harness.journals.run_info import ClientInfo, add_client
from harness.provision.client_packages import ensure_client
from harness.run.context import RunContext
from kafka_chaos.lab.clients import (
    Batch,
    LabConsumer,
    LabProducer,
    start_client,
)
from kafka_chaos.lab.fault_actions import FaultActions
from kafka_chaos.lab.groups import LabGroup
from kafka_chaos.lab.probes import Probe
from kafka_chaos.lab.transactions import TIMEOUT_S, LabTransactor, last_stable_offsets
from workloads.clients.client_config import Isolation, consumer_config, producer_config
from workloads.clients.outcome import single_attempt
from workloads.clients.record import HEADER_BYTES
from workloads.send_poll import FIRST_CONSUMER, FIRST_PRODUCER


class Lab(FaultActions):
    """The cluster of a claim, with one topic that is named after the claim.

    The script cannot override the contract fields in `always`. `before` is called with a
    description of each step before the step runs.
    """

    def __init__(
        self,
        context: RunContext,
        contract: Contract,
        *,
        always: Mapping[str, Any] | None = None,
        before: Callable[["Lab", str], None] = lambda *_: None,
        has_transactions: bool = False,
    ) -> None:
        super().__init__(context, partial(before, self))
        self._contract = contract
        self._has_transactions = has_transactions
        self._always = dict(always or {})
        self._producers: dict[tuple[Contract, int, tuple[tuple[str, Any], ...]], LabProducer] = {}
        self._probes: list[Probe] = []

    def finish(self) -> None:
        """Heal every active fault, and close the journals and the probes."""
        try:
            super().finish()
        finally:
            for probe in self._probes:
                probe.close()

    def producer(
        self,
        *,
        partition: int = 0,
        config: dict[str, Any] | None = None,
        record_size_bytes: int = 100,
        **contract: Any,  # noqa: ANN401 (fields of Contract)
    ) -> LabProducer:
        """Return the producer with these settings; the first call starts it.

        `config` holds additional librdkafka settings. Other keywords override fields of the claim's
        `Contract`.
        """
        effective = replace(self._contract, **(contract | self._always))
        key = (effective, partition, (*(config or {}).items(), ("size", record_size_bytes)))
        if key not in self._producers:
            settings = {
                "topic": self.topic,
                "partitions": 1,
                "first_partition": partition,
                "record_size_bytes": max(record_size_bytes, HEADER_BYTES),
                "single_attempt": single_attempt(effective),
                "flush_s": effective.delivery_timeout_ms / 1000 + 2.0,
                "interval_s": 0.5,
                "config": {**producer_config(effective), **(config or {})},
            }
            client = start_client(
                self._context, FIRST_PRODUCER, "workloads.clients.scripted_producer", settings
            )
            self._producers[key] = LabProducer(client, self._note, self._before)
        return self._producers[key]

    def produce(self, name: str, count: int, **how: Any) -> Batch:  # noqa: ANN401
        """Send records and wait for their outcome; other keywords are those of `producer`."""
        return self.producer(**how).send(name, count)

    def consumer(
        self, *, partition: int = 0, isolation: Isolation = "read_uncommitted"
    ) -> LabConsumer:
        """Start a consumer that reads a partition from its beginning."""
        settings = {
            "mode": "assign",
            "topic": self.topic,
            "partitions": [partition],
            "interval_s": 0.5,
            "config": consumer_config(isolation),
        }
        client = start_client(self._context, FIRST_CONSUMER, "workloads.clients.consumer", settings)
        if self._has_transactions:
            # The checkers must know which consumers may receive aborted records.
            entry = ClientInfo(
                process=client.spec.process, role="consumer", mode="assign", isolation=isolation
            )
            add_client(self._context.run_dir, entry)
        return LabConsumer(client)

    def probe(self, group: str, config: Mapping[str, object] | None = None) -> Probe:
        """Return a consumer in the group `<topic>-<group>` whose reads are not verified."""
        probe = Probe(self.cluster.access, self.topic, f"{self.topic}-{group}", config or {})
        self._probes.append(probe)
        return probe

    def transactor(self, name: str, *, client: str | None = None) -> LabTransactor:
        """Start a transactional producer. `client` is a `--client` value, such as java:4.3.1."""
        context = self._context
        if client is not None:
            library = ClientLibrary.parse(client)
            runtime = ensure_client(library, say=context.progress.say)
            context = replace(context, client=library, runtime=runtime)
        settings = {
            "topic": self.topic,
            "partitions": self.cluster.partition_count(self.topic),
            "record_size_bytes": 100,
            "interval_s": 0.5,
            "transactional_id": name,
            "timeout_s": TIMEOUT_S,
            **dict.fromkeys(("most_sends", "abort_share", "takeover_share"), 0),
            "config": producer_config(replace(self._contract, **self._always)),
        }
        return LabTransactor(
            transactional_id=transactional_id_in_run(name, context.run_id),
            client=start_client(
                context, FIRST_PRODUCER, "workloads.clients.scripted_transactor", settings
            ),
            context=context,
            note=self._note,
            before=self._before,
        )

    def last_stable_offsets(self) -> list[int]:
        """Return the end of each partition for a read_committed consumer."""
        return last_stable_offsets(self._context, self.cluster.partition_count(self.topic))

    def group(
        self,
        name: str,
        commits: str,
        *,
        poll_records: int = 100,
        commit_every: int = 100,
        process_s: float = 0.0,
        config: dict[str, Any] | None = None,
    ) -> LabGroup:
        """Return an empty consumer group with the id `<topic>-<name>`.

        Args:
            name: the end of the group id.
            commits: the commit mode; see `workloads.clients.group_member`.
            poll_records: the maximum number of records per poll.
            commit_every: the records between commits, when committing after processing.
            process_s: the processing time per record.
            config: additional librdkafka settings.
        """
        settings = {
            "commits": commits,
            "poll_records": poll_records,
            "poll_s": 0.5,
            "commit_every": commit_every,
            "process_s": process_s,
        }
        return LabGroup(
            name=f"{self.topic}-{name}",
            context=self._context,
            settings=settings,
            config=config or {},
            note=self._note,
        )

"""Lets the producer process send a program's inputs in small transactions."""

import logging
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any
from uuid import uuid4

from confluent_kafka import KafkaException, Producer

from workloads.clients.client_config import Config
from workloads.clients.keyed_records import Produce
from workloads.clients.settings import SendingSettings

_LOG = logging.getLogger(__name__)

_INIT_S = 10.0
_RECORDS = 6
"""The size of a transaction. It grows with the partitions, so that few transactions reach all."""


class InputTransactions:
    """`produce` replaces the ordinary producer's while a transaction is open."""

    def __init__(self, settings: SendingSettings) -> None:
        self._settings = settings
        self._producer: Producer | None = None
        self.produce: Produce | None = None

    @property
    def is_on(self) -> bool:
        return self._producer is not None

    def switch(self, *, is_on: bool) -> None:
        """It stays off if the cluster permits no transactions."""
        self._producer = None
        if is_on:
            own: Config = {"transactional.id": f"kafka-chaos-{uuid4().hex}", "retry.backoff.ms": 10}
            producer = Producer(replace(self._settings, config=own).kafka_config("transactor"))
            try:
                producer.init_transactions(_INIT_S)
                self._producer = producer
            except KafkaException as error:
                _LOG.warning("the inputs cannot be sent in transactions: %s", error)

    def commit(self, send: Callable[[int], object]) -> None:
        """Send one transaction, and report its deliveries once it is committed.

        A failure raises KafkaException and ends the client: a program may read aborted inputs.
        """
        if (producer := self._producer) is None:
            return
        reports: list[Callable[[], None]] = []

        def produce(*record: Any, **optional: Any) -> None:  # noqa: ANN401 (the client's own)
            *fields, report = record
            fields.append(lambda *to: reports.append(partial(report, *to)))
            producer.produce(*fields, **optional)

        producer.begin_transaction()
        self.produce = produce
        send(max(_RECORDS, self._settings.partitions))
        self.produce = None
        producer.commit_transaction()
        for each in reports:
            each()

"""The base class of workloads in which plain and transactional producers share a topic."""

from dataclasses import dataclass, replace
from typing import ClassVar

from harness.core.contract import Contract
from harness.core.errors import UsageError
from harness.core.settings.declaration import setting
from harness.core.version import FIRST_IDEMPOTENCE, numbers
from harness.core.workload import CALM_SHARE, WORKLOADS, ClientSpec
from workloads.clients.client_config import Isolation
from workloads.send_poll import FIRST_CONSUMER, SendPoll
from workloads.support.load import Load
from workloads.transactional import Transactional

_MAX_PRODUCERS = 50
_MAX_TRANSACTIONAL_RATE_PER_S = 100.0
_THINK_S = 1.5
"""Longer than `segment.ms`, so that some transactions span segments."""
_ABORT_SHARE = 0.2
_READ_STALL_S = 90.0
"""Outlasts the transaction timeout."""


@dataclass(frozen=True, slots=True, kw_only=True)
class MixedProducers(Load):
    """Plain producers, and transactional ones that commit, abort and are fenced.

    Attributes:
        transactors: left out if the contract has no idempotence, which transactions need.
    """

    calm_share: ClassVar[float] = CALM_SHARE

    producers: int = 1
    transactors: int = setting(1, "Number of transactional producers, if producers are idempotent.")
    consumers: int = 1
    subscribers: int = 0

    def __post_init__(self) -> None:
        # SendPoll validates the shared fields.
        self.plain()
        self.reject_beyond(
            producers=(1, _MAX_PRODUCERS),
            transactors=(0, _MAX_PRODUCERS),
            consumers=(0, _MAX_PRODUCERS),
        )

    def refuse(self, contract: Contract, *, kafka: str) -> None:
        """Raise UsageError if the contract or the Kafka version cannot be verified."""
        name = WORKLOADS.name_of(self)
        if numbers(kafka) and numbers(kafka) < FIRST_IDEMPOTENCE:
            raise UsageError(f"The workload {name} needs Kafka 0.11 or later, not {kafka}.")
        if contract.acks == "0":
            raise UsageError(
                f"The workload {name} needs the offset of each record: choose --acks 1 or all."
            )

    @property
    def transactional_ids(self) -> tuple[str, ...]:
        return tuple(f"transactor-{i}" for i in range(self.transactors))

    def under(self, contract: Contract) -> "MixedProducers":
        """Return the workload without the clients that the contract does not support."""
        return self if contract.idempotent else replace(self, transactors=0)

    def plain(self) -> SendPoll:
        """Return the workload of the plain producers, the consumers and the final read."""
        return SendPoll.like(self, read_stall_s=_READ_STALL_S)

    def extra_consumer(self, number: int, isolation: Isolation = "read_committed") -> ClientSpec:
        """Return a consumer in addition to `consumers`, numbered from 0."""
        one = replace(self.plain(), consumers=1, subscribers=0, isolation=isolation)
        return one.watchers(first=FIRST_CONSUMER + self.consumers + number)[0]

    def producer_specs(self, contract: Contract) -> list[ClientSpec]:
        """Return the plain producers, then the transactional ones."""
        count = self.under(contract).transactors
        even_rate = self.rate_per_s / (self.producers + count)
        each_rate = min(even_rate, _MAX_TRANSACTIONAL_RATE_PER_S)
        plain = replace(self.plain(), rate_per_s=self.rate_per_s - count * each_rate)
        clients = [*plain.clients(contract)]
        if count:
            transactional = Transactional(
                topic=self.topic,
                partitions=self.partitions,
                producers=count,
                transformers=0,
                rate_per_s=count * each_rate,
                record_size_bytes=self.record_size_bytes,
                compression=self.compression,
                producer_config=self.producer_config,
                think_s=_THINK_S,
                abort_share=_ABORT_SHARE,
            )
            clients += [
                replace(client, process=self.producers + client.process)
                for client in transactional.clients(contract)
            ]
        return [client for client in clients if client.role == "producer"]


def with_limit(limits_s: tuple[float, ...], limit_s: float) -> tuple[float, ...]:
    """Add a topic's time limit to the clients' limits, if a fault can outlast it."""
    return tuple(sorted({*limits_s, limit_s})) if 0 < limit_s <= max(limits_s) else limits_s

"""The settings of recorded producers, and the contract that follows from them."""

from collections.abc import Collection
from dataclasses import asdict, dataclass, fields, replace
from typing import Any, get_args

from harness.core.contract import Acks, Contract
from harness.core.errors import UsageError

KEY_OF_FIELD = {
    "acks": "acks",
    "idempotence": "enable.idempotence",
    "retries": "retries",
    "max_in_flight": "max.in.flight.requests.per.connection",
    "linger_ms": "linger.ms",
    "batch_size_bytes": "batch.size",
    "delivery_timeout_ms": "delivery.timeout.ms",
    "request_timeout_ms": "request.timeout.ms",
}
"""The producer setting for each field of `Contract` that has one."""
UNLIMITED_RETRIES = 2**31 - 1


@dataclass(frozen=True, slots=True, kw_only=True)
class ProducerGuarantees:
    """The fields of `Contract` that a producer decides and that a verdict depends on."""

    acks: Acks
    idempotence: bool
    retries: int
    max_in_flight: int

    def contract_fields(self) -> dict[str, Any]:
        return asdict(self) | ({"retries": None} if self.retries >= UNLIMITED_RETRIES else {})


GUARANTEE_KEYS = {field.name: KEY_OF_FIELD[field.name] for field in fields(ProducerGuarantees)}
"""The settings that `--client-defaults on` leaves to the library."""


def weakest(producers: Collection[ProducerGuarantees]) -> ProducerGuarantees:
    """Return, for each setting, the value of the producer that guarantees least."""
    return ProducerGuarantees(
        acks=min((producer.acks for producer in producers), key=get_args(Acks).index),
        idempotence=all(producer.idempotence for producer in producers),
        retries=max(producer.retries for producer in producers),
        max_in_flight=max(producer.max_in_flight for producer in producers),
    )


def contract_for(settings: ProducerGuarantees, contract: Contract) -> Contract:
    """Return the contract with the producer's real settings.

    A field that has its default value is taken from the producer, except `acks`: a contract with
    `acks="all"` always requires it.

    Raises:
        UsageError: the contract states a value that the producer does not have.
    """
    defaults = Contract()
    real = asdict(settings)
    mismatches = [
        f"the contract has {field}={stated!r}, but a recorded producer has "
        f"{KEY_OF_FIELD[field]}={str(value).lower()}"
        for field, value in real.items()
        if (stated := getattr(contract, field)) != value
        and (field == "acks" or stated != getattr(defaults, field))
    ]
    if mismatches:
        raise UsageError(
            f"Cannot verify the history: {'; '.join(mismatches)}. Change the producer's "
            "configuration or the contract."
        )
    return replace(contract, **real)


def require_settings(contract: Contract, defaults: ProducerGuarantees | None) -> None:
    """Raise UsageError if a contract differs from the defaults of a library, where known."""
    if defaults is None:
        return
    wanted = defaults.contract_fields()
    if replace(contract, **wanted) != replace(contract, idempotence=contract.idempotent):
        values = ", ".join(f"{name}={value!r}" for name, value in wanted.items())
        raise UsageError(f"With client_defaults, the scenario's contract must have {values}.")

"""Verify a recorder's history under the real settings of its producers."""

from collections.abc import Collection
from dataclasses import replace
from typing import TYPE_CHECKING

from harness.core.clients.producer_settings import ProducerGuarantees, contract_for, weakest
from harness.core.contract import Contract
from harness.core.verdict import Verdict

if TYPE_CHECKING:
    from verifiers.op_history.verdict import HistoryVerdict

Producers = Collection[ProducerGuarantees | None]
"""The distinct settings of a history's producers. None stands for settings that were unreadable."""

_CAUSED_BY_RETRIES = frozenset(("duplicate", "nonmonotonic-send", "int-nonmonotonic-send"))
_LIBRDKAFKA_MAX_IN_FLIGHT = 1_000_000


def effective_contract(contract: Contract, producers: Producers) -> Contract:
    """Return the contract to verify under. Raises UsageError if the producers contradict it."""
    if known := [settings for settings in producers if settings is not None]:
        real = contract_for(weakest(known), contract)
        if None not in producers:
            return real
    if _is_idempotence_unknown(contract, producers):
        return replace(contract, idempotence=False, max_in_flight=_LIBRDKAFKA_MAX_IN_FLIGHT)
    return contract


def without_unearned_valid(
    verdict: "HistoryVerdict", contract: Contract, producers: Producers
) -> "HistoryVerdict":
    """Turn VALID into UNKNOWN if an anomaly is permitted for only some of the producers.

    `contract` is the user's, while `verdict` was reached under the `effective_contract`.
    """
    anomalies = ", ".join(sorted(_CAUSED_BY_RETRIES & verdict.anomalies.keys()))
    guarantees = {
        (settings.idempotence, settings.retries == 0, settings.max_in_flight == 1)
        for settings in producers
        if settings is not None
    }
    if not anomalies or verdict.verdict is not Verdict.VALID:
        return verdict
    if _is_idempotence_unknown(contract, producers):
        reason = (
            f"{anomalies}: permitted only without idempotence, and the settings of a recorded "
            "producer could not be read. State idempotence in the contract."
        )
    elif len(guarantees) > 1:
        reason = (
            f"{anomalies}: permitted for the weakest of the recorded producers, whose settings "
            "differ. Record producers with different settings in separate histories and topics."
        )
    else:
        return verdict
    return replace(verdict, verdict=Verdict.UNKNOWN, reasons=(*verdict.reasons, reason))


def _is_idempotence_unknown(contract: Contract, producers: Producers) -> bool:
    return None in producers and contract.idempotence is None and contract.idempotent

"""The errors that the request proxy returned to clients, from its journal."""

from collections.abc import Sequence
from typing import Any

from harness.core.hit import Hit
from harness.journals.faults import RecordedFault
from harness.journals.reasons import fault_text
from verifiers.facts.timeline.late_requests import sender_of

STOP_NS = 10_000_000_000
"""A client stops within this time of a fatal error, unless it has got another error since."""
_REPORT_NS = 30_000_000_000
"""A client may report an error once its retries have timed out."""
_CLIENT_NAMES = {
    "UNKNOWN_SERVER_ERROR": "UNKNOWN",
    "CORRUPT_MESSAGE": "INVALID_MSG",
    "MESSAGE_TOO_LARGE": "MSG_SIZE_TOO_LARGE",
    "UNKNOWN_TOPIC_OR_PARTITION": "UNKNOWN_TOPIC_OR_PART",
}
"""The names in `confluent_kafka.KafkaError` of the errors in `FAMILIES`, where they differ."""


def returned_errors(faults: Sequence[RecordedFault]) -> list[tuple[RecordedFault, Hit]]:
    """Return each error that reached a client, in time order."""
    hits = ((f, hit) for f in faults for hit in f.hits if hit.details.get("effect") == "sweep")
    return sorted(
        ((fault, hit) for fault, hit in hits if "delivered_ns" in hit.details),
        key=lambda each: each[1].at_ns,
    )


def errors_of(faults: Sequence[RecordedFault], process: int) -> list[dict[str, Any]]:
    """Return the column `returned` of `clients`. `stop_ns` is null for a retriable error."""
    own = [(fault, hit) for fault, hit in returned_errors(faults) if sender_of(hit) == process]
    ends_ns = [hit.at_ns - hit.error_ns for _, hit in own[1:]]
    return [
        {
            "error": _CLIENT_NAMES.get(hit.details["error"], hit.details["error"]),
            "from_ns": hit.details["hit_ns"] - hit.error_ns,
            "to_ns": hit.at_ns + _REPORT_NS,
            "stop_ns": None
            if hit.details["kind"] == "retriable"
            else min([hit.at_ns + STOP_NS, *ends_ns[number : number + 1]]),
            "cause": f"{hit.what}, by {fault_text(fault.name, fault.id)}",
        }
        for number, (fault, hit) in enumerate(own)
    ]

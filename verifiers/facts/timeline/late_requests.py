"""The requests of clients that a fault delivered late, from the proxy's journal."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from harness.core.hit import Hit
from harness.journals.faults import FOR_EVER_NS, RecordedFault
from harness.journals.reasons import fault_text
from verifiers.run_folder.senders import SENDER

_CLIENT_ID = re.compile(
    r"(?:kafka-chaos-(?:[0-9a-f]{8}-)?)?(?:producer|transactor|member|consumer|reader)-(\d+)"
)
"""The ids that `workloads.clients.settings.ClientSettings.kafka_config` assigns."""


def sender_of(hit: Hit) -> int | None:
    """Return the process whose request or connection was hit; None if that is unknown."""
    restarted: int | None = hit.details.get(SENDER)
    return restarted or process_of_client(str(hit.details.get("client_id")))


def is_of_producer(hit: Hit) -> bool:
    return sender_of(hit) is not None and hit.details["client_id"].split("-")[-2] == "producer"


def process_of_client(client_id: str) -> int | None:
    """Return the process that has a client id; None if it is not one of the run's clients."""
    match = _CLIENT_ID.fullmatch(client_id)
    return int(match[1]) if match else None


def delivered_late(fault: RecordedFault) -> list[Hit]:
    """Return the requests on the client listener that a fault held and then delivered."""
    return [
        hit
        for hit in (fault.hits if fault.traits.cuts_clients else ())
        if hit.details.get("effect") == "hold" and "delivered_ns" in hit.details
    ]


def answered_ns(hit: Hit) -> int | None:
    """Return the time by which the broker had responded to a held request, if it did."""
    return hit.details["answered_ns"] + hit.error_ns if "answered_ns" in hit.details else None


def late_requests(
    faults: Sequence[RecordedFault], processes: Sequence[int], origin_ns: int = 0
) -> Iterator[Mapping[str, Any]]:
    """Yield the rows of the `late_requests` frame.

    A request with a custom client id may be that of any process.
    """
    for fault in faults:
        for hit in delivered_late(fault):
            for process in processes:
                if sender_of(hit) in (None, process):
                    yield {
                        "process": process,
                        "api": hit.details["api"],
                        "held_ns": hit.details["hit_ns"] - hit.error_ns,
                        "held_by_ns": hit.details["hit_ns"] + hit.error_ns,
                        "delivered_ns": hit.at_ns - hit.error_ns,
                        "answered_ns": answered_ns(hit) or FOR_EVER_NS,
                        "cause": f"{hit.what}, which {fault_text(fault.name, fault.id)} delivered "
                        f"at {(hit.at_ns - origin_ns) / 1e9:.1f} s",
                    }


def stalls(faults: Sequence[RecordedFault]) -> dict[str, list[int]]:
    """Return the intervals in which a request may have been stranded, as columns of `clients`.

    A client gives up on a silent broker, but the broker receives the request once it is back.
    """
    silencing = [
        fault
        for fault in faults
        if fault.traits.deposes_silently
        or (fault.traits.cuts_clients and not fault.traits.hits_requests)
    ]
    return {
        "stall_begins_ns": [fault.decided_ns for fault in silencing],
        "stall_ends_ns": [fault.end_ns for fault in silencing],
    }

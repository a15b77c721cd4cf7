"""The evidence key `cut`, from which the verifier learns which records a fault destroyed."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from harness.core.cluster import Broker
from harness.core.errors import ClusterBroken
from harness.core.evidence import EvidenceLabel

_MAX_LOGS_SHOWN = 4


def _format_truncations(_: str, value: object) -> str | None:
    if not isinstance(value, Mapping):
        return None
    phrases = [
        f"broker {node} lost {name} from offset {log.get('end_after')} to {log.get('end_before')} "
        f"({log.get('bytes')} bytes)"
        for node, logs in value.items()
        for name, log in (logs.items() if isinstance(logs, Mapping) else ())
    ]
    hidden = len(phrases) - _MAX_LOGS_SHOWN
    more = f" and {hidden:,} more logs were truncated" if hidden > 0 else ""
    return ", ".join(phrases[:_MAX_LOGS_SHOWN]) + more or "nothing was truncated"


TRUNCATIONS = EvidenceLabel("log end offsets", _format_truncations)


def destroy_each(
    victims: Sequence[Broker], destroy: Callable[[Broker], Mapping[str, Any]]
) -> tuple[dict[int, Mapping[str, Any]], dict[str, str]]:
    """Destroy data on each victim up to the first failure; return the responses and that failure.

    Only a failure on the first victim is raised: the verifier must learn what the others lost.
    """
    responses: dict[int, Mapping[str, Any]] = {}
    for broker in victims:
        try:
            responses[broker.node_id] = destroy(broker)
        except ClusterBroken as error:
            if not responses:
                raise
            return responses, {"error": str(error)}
    return responses, {}

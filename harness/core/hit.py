"""Hits: the single requests, connections or failpoints that a fault has affected."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

HITS = "hits"
HIT_COUNT = "hit_count"
"""The keys in `Evidence.details`."""
UNREACHED = "unreached"
"""The key of the errors that `error_sweep` had no time for."""
LINKS = "links"
"""The key of how many links of `client_faults` have hit a client."""
POINT_HITS = "point_hits"
DELAYED_S = "delayed_s"
"""The keys of a fault that delays threads: hits by point, and the sum of the delays by node."""
ERROR_NS = "error_ns"
"""The key in `Hit.details` of the error of times that were converted from the engine's clock."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Hit:
    """One affected request or connection, or one firing of a failpoint.

    Attributes:
        at_ns: on the monotonic clock; for a held request or delayed response, its delivery.
        what: a noun phrase for display, such as "held EndTxn request of producer-1".
        details: what the fault recorded about it, as JSON values.
    """

    node: int
    at_ns: int
    what: str
    details: Mapping[str, Any] = field(default_factory=dict)

    @property
    def error_ns(self) -> int:
        """How far `at_ns` and the times in `details` can be off, either way."""
        return int(self.details.get(ERROR_NS, 0))


def hit_details(hits: Iterable[Hit], count: int | None = None) -> dict[str, Any]:
    """Return the entries for `Evidence.details`. `count` includes hits that were only counted."""
    entries = [
        {**hit.details, "node": hit.node, "at_ns": hit.at_ns, "what": hit.what}
        for hit in sorted(hits, key=lambda hit: hit.at_ns)
    ]
    return {HITS: entries, HIT_COUNT: len(entries) if count is None else count}


def recorded_hits(details: Mapping[str, Any]) -> tuple[Hit, ...]:
    """Return the hits in evidence, in time order. A custom fault's own `hits` key is ignored."""
    entries = details.get(HITS)
    own = {"node": int, "at_ns": int, "what": str}
    return tuple(
        Hit(
            **{key: entry[key] for key in own},
            details={key: value for key, value in entry.items() if key not in own},
        )
        for entry in (entries if isinstance(entries, list | tuple) else ())
        if isinstance(entry, Mapping) and all(isinstance(entry.get(k), t) for k, t in own.items())
    )


def has_missed(details: Mapping[str, Any]) -> bool:
    """Return whether evidence shows that a fault hit nothing."""
    return details.get(HIT_COUNT) == 0


def without_hits(details: Mapping[str, Any]) -> dict[str, Any]:
    """Return evidence without the list of hits, which can have thousands of entries."""
    return {k: v for k, v in details.items() if k != HITS or HIT_COUNT not in details}

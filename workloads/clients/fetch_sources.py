"""Which replica a consumer fetches from (KIP-392), according to librdkafka's statistics."""

import json
from collections.abc import Callable
from typing import Any

_INTERVAL_MS = 1000


class FetchSources:
    """Calls `on_change(partition, source)` when records arrive from another broker than before.

    `source` is "leader N" or "follower N".
    """

    def __init__(self, topic: str, on_change: Callable[[int, str], None]) -> None:
        self._topic = topic
        self._on_change = on_change
        self._latest: dict[int, tuple[str, int]] = {}
        self._reported: dict[int, str] = {}

    def config(self) -> dict[str, Any]:
        return {"statistics.interval.ms": _INTERVAL_MS, "stats_cb": self.read_statistics}

    def read_statistics(self, text: str) -> None:
        partitions = json.loads(text)["topics"].get(self._topic, {}).get("partitions", {})
        for state in partitions.values():
            partition, broker, records = state["partition"], state["broker"], state["rxmsgs"]
            if min(partition, broker, state["leader"]) < 0:
                continue
            source = f"{'leader' if broker == state['leader'] else 'follower'} {broker}"
            earlier_source, earlier_records = self._latest.get(partition, ("", 0))
            self._latest[partition] = source, records
            # Only a whole interval with one source shows that the records came from it.
            has_served = source == earlier_source and records > earlier_records
            if has_served and self._reported.get(partition) != source:
                self._reported[partition] = source
                self._on_change(partition, source)

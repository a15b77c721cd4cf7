"""Lets a client use the partitions that an operation adds to its topic."""

from collections.abc import Callable, Mapping
from typing import Any

from confluent_kafka import Consumer, KafkaException, Producer

from workloads.clients.control import Control

_METADATA_S = 0.5


class NewPartitions:
    """Receives the harness's `use_partitions` commands, and passes any other to `on_other`."""

    def __init__(
        self,
        control: Control,
        topic: str,
        on_other: Callable[[Mapping[str, Any]], None] = lambda _: None,
    ) -> None:
        self._on_other = on_other
        self._control = control
        self._topic = topic
        self._announced: list[range] = []

    def take(self, client: "Producer | Consumer") -> range:
        """Return the next added partitions, once the client's own metadata has them.

        librdkafka fails a send or a fetch for a partition that it does not know yet.
        """
        for order in self._control.taken_orders():
            if order["do"] == "use_partitions":
                self._announced.append(range(order["before"], order["after"]))
            else:
                self._on_other(order)
        if not self._announced:
            return range(0)
        try:
            metadata = client.list_topics(self._topic, timeout=_METADATA_S)
        except KafkaException:
            return range(0)
        known = metadata.topics[self._topic].partitions
        return self._announced.pop(0) if self._announced[0][-1] in known else range(0)

"""Lets the producer process send the inputs of a user's application."""

from dataclasses import replace

from confluent_kafka import KafkaError, Producer

from harness.app_records.render import Renderer
from harness.core.app.event_clock import EventClock
from harness.core.errors import ClusterBroken
from harness.history.recorder import Delivered
from workloads.clients.keyed_records import Produce, WithPayload
from workloads.clients.record import value_in
from workloads.clients.settings import SendingSettings


class AppInputs:
    """Sends each record to the partition of its key, together with those of the joined topics.

    Joined records are not in the history, so they are retried for ever, and a failure is fatal.
    `last_partition` is that of the latest record, which the library does not name if it refuses it.
    """

    def __init__(self, settings: SendingSettings) -> None:
        formats, self._partitions = settings.formats, settings.partitions
        self._render = settings.renderer()
        self._joined = {
            topic: Renderer(formats, topic, settings.run_id)
            for topic, each in formats.inputs.items()
            if each.is_joined and settings.topic == next(iter(formats.inputs))
        }
        self._producer = None
        self.last_partition = -1
        if self._joined:
            own = {"enable.idempotence": True, "message.timeout.ms": 0}
            self._producer = Producer(replace(settings, config={**own}).kafka_config("joined"))

    def wrap(self, produce: Produce) -> Produce:
        """Return `Producer.produce` for the run's own payloads."""

        def send(topic: str, payload: bytes, _key: None, _place: int, delivered: Produce) -> None:
            def report(error: object, message: Delivered) -> None:
                delivered(error, WithPayload(message, payload))

            value = value_in(payload)
            self._send(produce, topic, self._render, value, report)
            if self._producer is not None:
                for other, render in self._joined.items():
                    self._send(self._producer.produce, other, render, value, _require_delivery)
                self._producer.poll(0)

        return send

    def set_clock(self, clock: EventClock) -> None:
        for render in (self._render, *self._joined.values()):
            render.clock = clock

    def flush(self, limit_s: float) -> None:
        if self._producer is not None:
            self._producer.flush(limit_s)

    def _send(
        self, produce: Produce, topic: str, render: Renderer, value: int, report: Produce
    ) -> None:
        record = render(value)
        partition = self.last_partition = render.partition_of(record.key, value, self._partitions)
        optional = {"headers": record.headers or None, "timestamp": record.time_ms}
        produce(topic, record.value, record.key, partition, report, **optional)


def _require_delivery(error: KafkaError | None, message: Delivered) -> None:
    if error is not None:
        raise ClusterBroken(f"A record of the joined topic {message.topic()} failed: {error}")

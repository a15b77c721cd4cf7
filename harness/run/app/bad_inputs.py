"""Writes the records of the fault `app_bad_input`, each modelled on a recent input."""

from typing import Any

from confluent_kafka import OFFSET_END, Consumer, KafkaException, Message, Producer, TopicPartition

from harness.cluster.admin import CLIENT_CONFIG
from harness.core.app import BAD_INPUT_HEADER, AppSpec, BadInput, id_of, values_of_ids
from harness.core.errors import ClusterBroken
from harness.core.op import sequence_of, value_of
from harness.core.wait import wait_until
from harness.security.access import Access

_REQUEST_S = 30.0
_UNUSED_PRODUCER = 99
_MALFORMED = b"\xff\xfe{ malformed"


def send_bad_inputs(kind: BadInput, spec: AppSpec, access: Access, run_id: str) -> list[int]:
    """Return the partitions that have acknowledged a record."""
    config: dict[str, Any] = {
        "client.id": CLIENT_CONFIG["client.id"],
        "log_level": 0,
        **access.config(),
    }
    own = {"transactional.id": f"kafka-chaos-{run_id}"} if kind == "aborted" else {}
    producer, written = Producer({**config, "enable.idempotence": True, **own}), list[int]()

    def on_delivery(error: object, record: Message) -> None:
        if error is None:
            written.append(record.partition() or 0)

    try:
        models = _next_inputs(spec, config)
        if own:
            producer.init_transactions(_REQUEST_S)
            producer.begin_transaction()
        for partition, model in models.items():
            producer.produce(
                spec.input, _content(kind, model.value(), run_id), model.key(), partition,
                headers=[*(model.headers() or ()), (BAD_INPUT_HEADER, kind.encode())],
                on_delivery=on_delivery,
            )  # fmt: skip
        producer.flush(_REQUEST_S)
        if own:
            producer.abort_transaction(_REQUEST_S)
    except KafkaException as error:
        raise ClusterBroken(f"The {kind} inputs could not be written: {error}") from error
    return written


def _content(kind: BadInput, model: bytes, run_id: str) -> bytes:
    if kind == "aborted":
        for value in values_of_ids(model, run_id):
            unsent = value_of(_UNUSED_PRODUCER, sequence_of(value))
            model = model.replace(id_of(run_id, value).encode(), id_of(run_id, unsent).encode())
    return _MALFORMED if kind == "malformed" else model


def _next_inputs(spec: AppSpec, config: dict[str, Any]) -> dict[int, Any]:
    consumer = Consumer({**config, "group.id": "kafka-chaos", "enable.auto.commit": False})
    inputs: dict[int, Any] = {}

    def has_all() -> bool:
        polled = consumer.consume(100, 0.1)
        inputs.update({each.partition() or 0: each for each in polled if not each.error()})
        return len(inputs) == spec.partitions

    try:
        consumer.assign([TopicPartition(spec.input, n, OFFSET_END) for n in range(spec.partitions)])
        wait_until(has_all, timeout_s=_REQUEST_S, what="a new input in every partition")
    finally:
        consumer.close()
    return inputs

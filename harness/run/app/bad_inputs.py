"""Writes what is no input to the input topics: markers, and the records of `app_bad_input`."""

from itertools import product
from typing import Any
from uuid import uuid4

from confluent_kafka import OFFSET_END, Consumer, KafkaException, Message, Producer, TopicPartition

from harness.app_records.numbers import UNUSED_PRODUCER, UNUSED_VALUES
from harness.app_records.render import Renderer
from harness.cluster.protocol.admin import CLIENT_CONFIG, Admin
from harness.cluster.protocol.empty_transaction import commit_empty_transaction
from harness.core.app.model import (
    BAD_INPUT_HEADER,
    INPUT_HEADER,
    KEY_BURST,
    KEYS,
    AppSpec,
    BadInput,
)
from harness.core.errors import ClusterBroken
from harness.core.op import sequence_of, value_of
from harness.core.wait import occurs
from harness.security.access import Access

_REQUEST_S = 30.0
_MARKERS_S = 15.0
_MALFORMED = b"\xff\xfe{ malformed"


def send_bad_inputs(kind: BadInput, spec: AppSpec, access: Access, render: Renderer) -> list[int]:
    """Model each record on a recent input; return the partitions that have acknowledged one."""
    config: dict[str, Any] = {
        "client.id": CLIENT_CONFIG["client.id"],
        "log_level": 0,
        **access.config(),
    }
    own = {"transactional.id": f"kafka-chaos-{uuid4().hex}"} if kind == "aborted" else {}
    producer, written = Producer({**config, "enable.idempotence": True, **own}), list[int]()

    def on_delivery(error: object, record: Message) -> None:
        if error is None:
            written.append(record.partition() or 0)

    try:
        models = _next_inputs(spec, config, render)
        if own:
            producer.init_transactions(_REQUEST_S)
            producer.begin_transaction()
        for model in models:
            content, key, headers = model.value(), model.key(), dict(model.headers() or ())
            partition = model.partition()
            if kind == "aborted":
                value, _ = render.decode(headers.get(INPUT_HEADER) or content, spec.input)
                value = value_of(UNUSED_PRODUCER, sequence_of(value or 0) % UNUSED_VALUES)
                unsent = render(value)
                content, key, headers = unsent.value, unsent.key, dict(unsent.headers)
                partition = render.partition_of(key, value, spec.partitions)
            producer.produce(
                spec.input,
                _MALFORMED if kind == "malformed" else content,
                key,
                partition,
                headers=[*headers.items(), (BAD_INPUT_HEADER, kind.encode())],
                timestamp=model.timestamp()[1],
                on_delivery=on_delivery,
            )
        producer.flush(_REQUEST_S)
        if own:
            producer.abort_transaction(_REQUEST_S)
    except KafkaException as error:
        raise ClusterBroken(f"The {kind} inputs could not be written: {error}") from error
    return written


def write_markers(spec: AppSpec, access: Access) -> int:
    """While no input is sent, end each partition in a marker; return how many have one."""
    admin = Admin(access)
    places = list(product(spec.inputs, range(spec.partitions)))
    before = {place: admin.end_offset(*place) for place in places}

    def marked() -> int:
        return sum(admin.end_offset(*place) == before[place] + 1 for place in places)

    addresses = list(admin.addresses().values())
    if commit_empty_transaction(
        spec.inputs, spec.partitions, addresses=addresses, security=access.security()
    ):
        occurs(lambda: marked() == len(places), timeout_s=_MARKERS_S, what="the markers")
    return marked()


def used_partitions(render: Renderer, partitions: int) -> set[int]:
    """Return the partitions that get inputs. The keys may leave some empty."""
    values = range(0, KEYS * KEY_BURST, KEY_BURST)
    return {render.partition_of(render(value).key, value, partitions) for value in values}


def _next_inputs(spec: AppSpec, config: dict[str, Any], render: Renderer) -> list[Any]:
    """Return a new input of each partition that gets one."""
    used = used_partitions(render, spec.partitions)
    consumer = Consumer({**config, "group.id": "kafka-chaos", "enable.auto.commit": False})
    inputs: dict[int, Any] = {}

    def has_all() -> bool:
        polled = consumer.consume(100, 0.1)
        inputs.update({each.partition() or 0: each for each in polled if not each.error()})
        return len(inputs) >= len(used)

    try:
        consumer.assign([TopicPartition(spec.input, n, OFFSET_END) for n in range(spec.partitions)])
        occurs(has_all, timeout_s=_REQUEST_S, what="a new input in every partition that gets any")
    finally:
        consumer.close()
    return list(inputs.values())

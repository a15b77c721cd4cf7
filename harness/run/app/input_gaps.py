"""Has the inputs sent in transactions, until the log shows their markers between them."""

import threading
from collections import Counter
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from functools import partial

from confluent_kafka import Consumer, TopicPartition

from harness.app_records.render import Renderer
from harness.cluster.protocol.admin import CLIENT_CONFIG, Admin
from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.cluster.protocol.transaction_support import transaction_error
from harness.core.cluster import Address
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import KafkaChaosError
from harness.core.version import FIRST_IDEMPOTENCE, numbers
from harness.core.wait import occurs
from harness.run.app.bad_inputs import used_partitions
from harness.security.access import Access

_GAPS = 2
"""A Fetch request that is already waiting may return the records before the first gap."""
_GAPS_S, _SLOW_GAPS_S = 20.0, 40.0
"""The second is added if there are some gaps: on a busy machine, a transaction takes a second."""
_PROBE_S = 5.0
_REPLICAS = "transaction.state.log.replication.factor"


def permits_transactions(admin: Admin, access: Access, spec: ClusterSpec) -> bool:
    """Return False if the brokers have no transactions, or are too few for their topic."""
    if () < numbers(spec.kafka) < FIRST_IDEMPOTENCE:
        return False
    if not (addresses := admin.addresses()):
        return True
    node, address = next(iter(addresses.items()))
    if spec.bootstrap and not _has_transactions(address, access):
        return False
    # A user may lack the permission to read that setting.
    with suppress(KafkaChaosError):
        return int(admin.broker_config(node).get(_REPLICAS, 1)) <= len(addresses)
    return True


def _has_transactions(address: Address, access: Access) -> bool:
    with (
        suppress(OSError),
        closing(BrokerSocket(address, access.security(), timeout_s=_PROBE_S)) as broker,
    ):
        return transaction_error(broker) is not None
    return True


def make_gaps(
    renderers: Mapping[str, Renderer],
    partitions: int,
    access: Access,
    transact: Callable[..., None],
    stop: threading.Event,
) -> dict[str, bool]:
    """Return whether each partition that gets inputs has got its gaps, with records around them."""
    places = [(t, n) for t, each in renderers.items() for n in used_partitions(each, partitions)]
    admin, gaps, latest = Admin(access), Counter[object](), dict[object, int]()
    own = {"group.id": "kafka-chaos", "enable.auto.commit": False, "fetch.wait.max.ms": 50}

    def has_all() -> bool:
        for record in (each for each in consumer.consume(1000, 0.02) if not each.error()):
            place, offset = (record.topic(), record.partition()), record.offset() or 0
            gaps[place] += offset > latest.get(place, offset) + 1
            latest[place] = offset
        return all(gaps[place] >= _GAPS for place in places)

    with closing(Consumer({**CLIENT_CONFIG, **access.config(), **own})) as consumer:
        consumer.assign([TopicPartition(*place, admin.end_offset(*place)) for place in places])
        transact(is_on=True)
        try:
            wait = partial(occurs, has_all, interval_s=0.02, stop=stop, what="offset gaps")
            if not wait(timeout_s=_GAPS_S) and gaps.total():
                wait(timeout_s=_SLOW_GAPS_S)
        finally:
            transact(is_on=False)
    return {f"{topic}-{number}": gaps[topic, number] >= _GAPS for topic, number in places}

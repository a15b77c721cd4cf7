"""Bring the workload's transactional ids close to their last epoch before its clients start."""

from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import replace

from harness.cluster.protocol.producer_epochs import LAST_EPOCH, raise_epoch
from harness.core.changes import Change
from harness.core.coordinators import (
    TRANSACTIONS_TOPIC,
    coordinating_partition,
    transactional_id_in_run,
)
from harness.core.errors import ClusterBroken, WaitTimeout
from harness.core.version import FIRST_ELECTIONS, numbers
from harness.core.wait import wait_until
from harness.core.workload import Workload, transactional_ids_of
from harness.core.workload_hooks import workload_hooks
from harness.run.context import RunContext

_CHANGE_S = 120.0


def use_up_epochs(workload: Workload, context: RunContext) -> None:
    """Leave each id another share of `epochs_left`, so that they run out at different times.

    Raises:
        ClusterBroken: the coordinator stopped granting epochs.
    """
    left, names = workload_hooks(workload).epochs_left, transactional_ids_of(workload)
    if not left or not names:
        return
    context.progress.say(f"Raising the epoch of each transactional id to {LAST_EPOCH - left:,}.")
    epochs = {
        transactional_id_in_run(name, context.run_id): LAST_EPOCH - left * place // len(names)
        for place, name in enumerate(names, 1)
    }
    spec = context.cluster.spec
    can_reassign = spec.is_ours and numbers(spec.kafka) >= FIRST_ELECTIONS
    try:
        # The first request creates the coordinators' topic.
        _raise(dict.fromkeys(epochs, 0), context)
        with _unreplicated(list(epochs), context) if can_reassign else nullcontext():
            _raise(epochs, context)
    except WaitTimeout as error:
        if not context.stop.is_set():
            raise ClusterBroken(f"The cluster was unhealthy before any fault: {error}") from error


def _raise(epochs: Mapping[str, int], context: RunContext) -> None:
    cluster = context.cluster
    addresses = list(filter(None, map(cluster.address_of, cluster.brokers)))
    security = cluster.access.security()

    def raise_one(name: str) -> None:
        raise_epoch(name, epochs[name], addresses=addresses, security=security, stop=context.stop)

    with ThreadPoolExecutor(len(epochs), "epochs") as executor:
        list(executor.map(raise_one, epochs))


@contextmanager
def _unreplicated(ids: Sequence[str], context: RunContext) -> Iterator[None]:
    """Leave the ids' partitions one replica meanwhile. Each epoch would wait for the followers."""
    client = context.cluster.operations
    states = {n: s for (topic, n), s in client.partitions().items() if topic == TRANSACTIONS_TOPIC}
    min_isr = client.min_isr(TRANSACTIONS_TOPIC)
    if not states or min_isr is None:
        raise WaitTimeout(f"No broker describes {TRANSACTIONS_TOPIC}.")
    setting = Change(
        kind="topic_config", topic=TRANSACTIONS_TOPIC, name="min.insync.replicas", value="1"
    )
    assignments = [
        Change(kind="replicas", topic=TRANSACTIONS_TOPIC, partition=n, value=states[n].replicas)
        for n in {coordinating_partition(name, len(states)) for name in ids}
    ]
    _complete([setting, *(replace(c, value=c.numbers[:1]) for c in assignments)], context)
    was_spoilt, context.spoils_cluster = context.spoils_cluster, True
    yield
    _complete([*assignments, replace(setting, value=str(min_isr))], context)
    context.spoils_cluster = was_spoilt


def _complete(changes: Sequence[Change], context: RunContext) -> None:
    client = context.cluster.operations

    def is_complete() -> bool:
        readings = zip(changes, client.read(changes), strict=True)
        missing = [change for change, now in readings if not (now and now.completes(change))]
        with suppress(ClusterBroken):
            client.apply(missing)
        return not missing

    what = f"the change of {TRANSACTIONS_TOPIC}"
    wait_until(is_complete, timeout_s=_CHANGE_S, interval_s=0.5, stop=context.stop, what=what)

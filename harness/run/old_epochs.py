"""Bring the workload's transactional ids close to their last epoch before its clients start."""

from concurrent.futures import ThreadPoolExecutor

from harness.cluster.producer_epochs import LAST_EPOCH, raise_epoch
from harness.core.errors import ClusterBroken, WaitTimeout
from harness.core.workload import Workload, transactional_ids_of
from harness.core.workload_hooks import workload_hooks
from harness.run.context import RunContext


def use_up_epochs(workload: Workload, context: RunContext) -> None:
    """Leave each id another share of `epochs_left`, so that they run out at different times.

    Raises:
        ClusterBroken: the coordinator stopped granting epochs.
    """
    left, names = workload_hooks(workload).epochs_left, transactional_ids_of(workload)
    if not left or not names:
        return
    context.progress.say(
        f"Raising the epochs of {len(names)} transactional ids to about {LAST_EPOCH - left:,}, "
        "which takes a minute or more."
    )
    cluster = context.cluster
    addresses = list(filter(None, map(cluster.address_of, cluster.brokers)))

    def use_up(place: int) -> None:
        raise_epoch(
            f"{context.run_id}-{names[place]}", LAST_EPOCH - left * (place + 1) // len(names),
            addresses=addresses, security=cluster.access.security(), stop=context.stop,
        )  # fmt: skip

    try:
        with ThreadPoolExecutor(len(names), "epochs") as executor:
            list(executor.map(use_up, range(len(names))))
    except WaitTimeout as error:
        if not context.stop.is_set():
            raise ClusterBroken(f"The cluster was unhealthy before any fault: {error}") from error

"""The none workload: a topic for external clients."""

from dataclasses import dataclass

from harness.core.contract import Contract
from harness.core.workload import ClientSpec, workload
from workloads.support.load import Load


@workload("none")
@dataclass(frozen=True, slots=True, kw_only=True)
class NoClients(Load):
    """Create the topic for external clients; nothing is sent, read or verified."""

    producers: int = 0
    consumers: int = 0
    subscribers: int = 0

    def __post_init__(self) -> None:
        self.reject_beyond(
            partitions=(1, 1000), producers=(0, 0), consumers=(0, 0), subscribers=(0, 0)
        )

    def clients(self, contract: Contract) -> tuple[ClientSpec, ...]:
        del contract
        return ()

    def readers(self, contract: Contract) -> tuple[ClientSpec, ...]:
        del contract
        return ()

"""The protocols of workloads, which define topics and client processes."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from random import Random
from typing import Any, Literal, Protocol, runtime_checkable

from harness.core.cluster import TopicSpec
from harness.core.contract import Contract
from harness.core.kafka.share import ShareLimits
from harness.core.support.registry import Registry

CALM_SHARE = 0.25
"""The `calm_share` of the workloads whose checkers must be able to fail in a fifth of the load."""

Role = Literal["producer", "consumer", "reader", "observer"]
MoveKind = Literal["join", "leave", "crash", "freeze", "restart"]
Act = Literal["subscribe", "processing", "commit"]


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientSpec:
    """One client process.

    Attributes:
        process: its number in the history, unique within a run.
        role: producers and consumers run during faults; readers make the final read afterwards.
            An observer records the output of a user's application during faults.
        module: run as `python -m MODULE SETTINGS_FILE`.
        settings: JSON values for the module. The runner adds `run_id`, `seed`, `bootstrap`,
            `process` and `history` (the file to write).
    """

    process: int
    role: Role
    module: str
    settings: Mapping[str, Any] = field(default_factory=dict)

    def with_settings(self, **more: Any) -> "ClientSpec":  # noqa: ANN401 (JSON values)
        return replace(self, settings={**self.settings, **more})

    def described(self) -> dict[str, Any]:
        """Return the client's entry in run.json."""
        return {
            "process": self.process,
            "role": self.role,
            "mode": self.settings.get("mode"),
            "isolation": self._isolation(),
        }

    def _isolation(self) -> str | None:
        for name in ("config", "consume"):
            config = self.settings.get(name)
            if isinstance(config, Mapping) and "isolation.level" in config:
                return str(config["isolation.level"])
        return None


class Workload(Protocol):
    """Defines the topics and clients of a run. Implementations are frozen and stateless.

    `harness.core.workload_hooks.WorkloadHooks` declares its optional members.
    """

    def topics(self, contract: Contract) -> tuple[TopicSpec, ...]:
        """Return the topics to create."""

    def clients(self, contract: Contract) -> tuple[ClientSpec, ...]:
        """Return the producers and consumers that run while faults are injected."""

    def readers(self, contract: Contract) -> tuple[ClientSpec, ...]:
        """Return the fresh clients that read every partition from its beginning to its end."""


@runtime_checkable
class Demanding(Protocol):
    """A workload that supports only some contracts or Kafka versions."""

    def refuse(self, contract: Contract, *, kafka: str) -> None:
        """Raise UsageError if unsupported. `kafka` is "unknown" for a user's Compose file."""


@runtime_checkable
class Transacting(Protocol):
    """A workload whose producers send in transactions."""

    @property
    def transactional_ids(self) -> tuple[str, ...]:
        """Each producer's id without the run's prefix; empty if none has one."""


def transactional_ids_of(workload: object) -> tuple[str, ...]:
    """Return a workload's transactional ids; empty if it uses no transactions."""
    return workload.transactional_ids if isinstance(workload, Transacting) else ()


@runtime_checkable
class TimeLimited(Protocol):
    """A workload that reports its timeouts, so that faults can be timed around them."""

    def limits_s(self, contract: Contract) -> tuple[float, ...]:
        """Return the distinct effective timeouts of the clients."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Move:
    """A change in the membership of a group.

    Attributes:
        at_s: time since the workload became steady.
        kind: "leave" is a clean shutdown and "crash" a kill. "freeze" suspends a member until the
            group has replaced it, and "restart" replaces the process of a static member. The member
            is chosen at that time.
        before: if set, the crash or freeze comes just before this step.
        count: crash before the count-th such step, counted from `at_s`.
        linger_s: how long the member waits at that step before it is killed.
        everyone: apply the move to all members at once.
    """

    at_s: float
    kind: MoveKind
    before: Act | None = None
    count: int = 1
    linger_s: float = 0.0
    everyone: bool = False


@runtime_checkable
class Grouped(Protocol):
    """A workload with a consumer group whose membership changes during the run.

    It may have `membership`, a `Membership`.
    """

    @property
    def topic(self) -> str:
        """The topic that the group reads."""

    @property
    def group(self) -> str:
        """The group id."""

    @property
    def stuck_after_s(self) -> float:
        """Time without a commit after which live members on healthy brokers count as stuck."""

    def described(self) -> Mapping[str, Any]:
        """Return the group's entry in run.json."""

    def cluster_config(self, kafka: str) -> Mapping[str, str]:
        """Return the broker properties that the group needs. The user's properties win."""

    def member(self, number: int) -> ClientSpec:
        """Return a member by number. The initial members are also in `clients`."""

    def moves(self, random: Random, duration_s: float) -> Sequence[Move]:
        """Return the moves in time order, determined only by the state of `random`."""


@runtime_checkable
class Sharing(Grouped, Protocol):
    """A workload whose group is a share group (KIP-932)."""

    @property
    def share_limits(self) -> ShareLimits:
        """The limits that it requests from a built-in cluster."""


WORKLOADS: Registry[type[Workload]] = Registry("workload", "workloads", is_replaceable=True)
workload = WORKLOADS.register

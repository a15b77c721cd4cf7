"""The mirror workload: the load of send_poll, which MirrorMaker 2 copies to a second cluster."""

import os
from dataclasses import dataclass
from typing import ClassVar

from harness.core.builds.upgrade_paths import is_release
from harness.core.contract import Contract
from harness.core.errors import UsageError
from harness.core.mirror import FIRST_MIRROR, MIRROR_WORKLOAD, MirrorSpec
from harness.core.settings.declaration import setting
from harness.core.settings.samples import Sample
from harness.core.version import numbers
from harness.core.workload import ClientSpec, workload
from harness.parsers.mirror.config import read_config
from workloads.send_poll import SendPoll
from workloads.support.load import Load


@workload(MIRROR_WORKLOAD)
@dataclass(frozen=True, slots=True, kw_only=True)
class Mirrored(Load):
    """Copy topics to a second cluster with MirrorMaker 2, and fail consumer groups over to it.

    The run adds topics with empty and partly deleted partitions, transactions and compaction, and
    groups at several distances from the mirror. docs/guides/mirror.md describes them.
    """

    search_samples: ClassVar[tuple[Sample, ...]] = (
        Sample("rate_per_s", (30.0, 300.0), why="offset syncs are rare, or frequent"),
        Sample("partitions", (2, 3, 12), why="more partitions share the outstanding syncs"),
        Sample("replication_factor", (3,), why="the source must not lose committed records"),
        Sample("min_isr", (2,), why="the source must not lose committed records"),
        Sample("unclean_election", (), why="the source must not lose committed records"),
        Sample("security", (), why="MirrorMaker connects in plaintext"),
    )
    max_scenario_partitions: ClassVar[int] = 3

    producers: int = 1
    consumers: int = 1
    subscribers: int = 0
    rate_per_s: float = 300
    mirror_maker: str | None = setting(
        None,
        "Test this release of MirrorMaker 2 between two clusters; see docs/guides/mirror.md.",
        "VERSION",
    )
    mirror_config: str | None = setting(
        None,
        "Your MirrorMaker's properties, Strimzi resource or Connect JSON; addresses are replaced.",
        "FILE",
    )
    mirror_brokers: int = setting(1, "Number of brokers of the cluster that is copied to.")

    def __post_init__(self) -> None:
        self.reject_beyond(mirror_brokers=(1, 5))
        self._load()
        if any(self.topic_settings()[key] != "-1" for key in ("retention.ms", "retention.bytes")):
            raise UsageError("The source of a mirror must lose nothing: leave out its retention.")
        release = self.mirror_maker
        if release is not None and not (is_release(release) and numbers(release) >= FIRST_MIRROR):
            raise UsageError(f"--mirror-maker {release}: give a release of Kafka from 2.4.0 on.")
        object.__setattr__(
            self, "mirror_config", self.mirror_config and os.path.abspath(self.mirror_config)
        )

    @property
    def mirror(self) -> MirrorSpec:
        if self.mirror_maker is None:
            raise UsageError("The workload mirror needs a release: give --mirror-maker VERSION.")
        given = MirrorSpec(
            release=self.mirror_maker, config=self.mirror_config, brokers=self.mirror_brokers
        )
        return read_config(given).spec

    def refuse(self, contract: Contract, *, kafka: str) -> None:
        del kafka
        if contract.unclean_election:
            raise UsageError(
                "The source of a mirror must lose nothing: leave out unclean elections."
            )

    def _load(self) -> SendPoll:
        # Requests cost far more than records, and two clusters share the machine.
        return SendPoll.like(self, tick_s=0.25)

    def clients(self, contract: Contract) -> tuple[ClientSpec, ...]:
        return self._load().clients(contract)

    def limits_s(self, contract: Contract) -> tuple[float, ...]:
        return self._load().limits_s(contract)

    def readers(self, contract: Contract) -> tuple[ClientSpec, ...]:
        return self._load().readers(contract)

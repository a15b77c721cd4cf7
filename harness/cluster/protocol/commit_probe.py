"""Commits increasing offsets for a group without members, and reads them back.

It alternates between two partitions, and reads both after each acknowledged commit. That commit
shows that the broker is the coordinator, so an older offset of the other partition is lost, and no
stale response. It keeps a connection until a request fails, even to a deposed coordinator.
"""

import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.cluster.protocol.coordinator_socket import GROUP, coordinator_socket
from harness.core.cluster import Address
from harness.core.wait import pause
from harness.journals.commits import ProbedCommit

_TIMEOUT_S = 6.0
"""Longer than the default of offsets.commit.timeout.ms."""
_RETENTION_MS = 100 * 365 * 86_400_000
"""Neither a broker's setting nor a clock jump may expire the offsets."""


@dataclass(slots=True, kw_only=True)
class CommitProbe:
    """`partitions` has up to two partitions of the topic."""

    group: str
    topic: str
    partitions: Sequence[int]
    security: Mapping[str, str]
    record: Callable[[ProbedCommit], None]
    _attempts: int = 0
    _acknowledged: int = 0
    _coordinator: BrokerSocket | None = None

    def repeat(self, addresses: Sequence[Address], *, for_s: float, pause_s: float) -> None:
        end_s = time.monotonic() + for_s
        while time.monotonic() < end_s:
            self.commit_and_read(addresses)
            pause(min(pause_s, end_s - time.monotonic()))

    def commit_and_read(self, addresses: Sequence[Address]) -> bool:
        """Return whether both requests succeeded."""
        try:
            self._coordinator = self._coordinator or coordinator_socket(
                self.group, GROUP, addresses=addresses, security=self.security, timeout_s=_TIMEOUT_S
            )
        except OSError:
            return False
        self._attempts += 1
        partition, code = self.partitions[self._acknowledged % len(self.partitions)], None
        with suppress(OSError):
            code = self._commit(self._coordinator, partition)
        line = ProbedCommit(
            group=self.group,
            topic=self.topic,
            partition=partition,
            offset=self._attempts,
            time_ns=time.monotonic_ns(),
            error_code=code,
        )
        if code == 0:
            self._acknowledged += 1
            with suppress(OSError):
                fetched = self._fetch(self._coordinator)
                line = replace(line, fetched=fetched, fetched_ns=time.monotonic_ns())
        self.record(line)
        if line.fetched is None:
            self.close()
        return line.fetched is not None

    def close(self) -> None:
        if self._coordinator is not None:
            self._coordinator.close()
        self._coordinator = None

    def _commit(self, coordinator: BrokerSocket, partition: int) -> int:
        offset = {"PartitionIndex": partition, "CommittedOffset": self._attempts}
        response = coordinator.send(
            "OffsetCommit",
            2,
            GroupId=self.group,
            RetentionTimeMs=_RETENTION_MS,
            Topics=[{"Name": self.topic, "Partitions": [offset]}],
        )
        return int(response["Topics"][0]["Partitions"][0]["ErrorCode"])

    def _fetch(self, coordinator: BrokerSocket) -> dict[str, int] | None:
        topics = [{"Name": self.topic, "PartitionIndexes": self.partitions}]
        response = coordinator.send("OffsetFetch", 3, GroupId=self.group, Topics=topics)
        own = [each for topic in response["Topics"] for each in topic["Partitions"]]
        if any(each["ErrorCode"] for each in (response, *own)):
            return None
        offsets = {each["PartitionIndex"]: each["CommittedOffset"] for each in own}
        return {str(partition): offsets.get(partition, -1) for partition in self.partitions}

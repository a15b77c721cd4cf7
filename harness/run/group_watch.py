"""Polls the coordinator of a consumer group or share group for the group's members.

Polling runs in a separate process that is restarted on failure. librdkafka aborts the process when
a describe request times out (librdkafka issue 4605, docs/results/findings.md), and its requests can
keep failing for minutes after all brokers were down.
"""

import json
import logging
import os
import sys
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from functools import partial
from typing import Any, NoReturn

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient

from harness.cluster.protocol.admin import CLIENT_CONFIG
from harness.cluster.protocol.share_groups import describe_share_group
from harness.processes.child import ChildFailed, ChildProcess
from harness.run.watcher import Watcher
from harness.security.access import Access

log = logging.getLogger(__name__)

EVERY_S, LANE_EVERY_S = 0.3, 0.7
_LIMIT_S = 3.0
_IN_VAIN_S = 10.0
"""The poller is replaced after failing for this long, because it may never recover."""
_SILENT_S = 30.0
"""Even a failing poller responds within a few seconds, so this much silence means it hangs."""


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupView:
    """One response from the coordinator. `members` maps each client id to its partitions.

    A consumer group also has a `protocol`, CLASSIC or CONSUMER, and its `member_ids` by client id.
    """

    asked_ns: int
    answered_ns: int
    state: str
    members: Mapping[str, Sequence[int]]
    protocol: str = ""
    member_ids: Mapping[str, str] = field(default_factory=dict)


class GroupWatch:
    """Runs the polling process and restarts it when it exits or hangs.

    `view` is the latest response, and `deaths` counts the restarts.
    """

    def __init__(
        self, access: Access, group: str, *, is_share: bool = False, every_s: float = EVERY_S
    ) -> None:
        self.view: GroupView | None = None
        self.deaths = 0
        self._settings = json.dumps(
            {**access.to_json(), "group": group, "is_share": is_share, "in_vain_s": _IN_VAIN_S}
        )
        self._poller = self._start_poller()
        self._watcher = Watcher("watch of the consumer group", self._poll, every_s=every_s)
        self._watcher.start()

    @property
    def pid(self) -> int:
        """The polling process."""
        return self._poller.pid

    @property
    def failure(self) -> str | None:
        """A message about the first error, if any."""
        return self._watcher.failure

    def close(self) -> None:
        self._watcher.stop(limit_s=5)
        self._poller.close()

    def _start_poller(self) -> ChildProcess:
        return ChildProcess([sys.executable, "-m", __name__, self._settings])

    def _poll(self) -> None:
        stop = self._watcher.stopping
        try:
            view = self._poller.ask(
                "describe", timeout_s=_SILENT_S, what="the group's coordinator", stop=stop
            )
        except ChildFailed as error:
            if not stop.is_set():
                log.info("restarting the group poller: %s", error)
                self.deaths += 1
                self._poller.close()
                self._poller = self._start_poller()
        else:
            self.view = GroupView(**view) if view else self.view


def _describe_group(admin: AdminClient, group: str) -> Mapping[str, Any] | None:
    asked_ns = time.monotonic_ns()
    try:
        future = admin.describe_consumer_groups([group], request_timeout=_LIMIT_S)[group]
        described = future.result(timeout=_LIMIT_S + 1)
    except (KafkaException, TimeoutError):
        return None
    members: dict[str, list[int]] = {}
    for member in described.members:
        assigned = member.assignment.topic_partitions if member.assignment else []
        # An evicted client can briefly appear twice, under two member ids.
        members.setdefault(member.client_id, []).extend(owned.partition for owned in assigned)
    return {
        "asked_ns": asked_ns,
        "answered_ns": time.monotonic_ns(),
        "state": described.state.name,
        "members": {name: sorted(partitions) for name, partitions in members.items()},
        "protocol": described.type.name,
        "member_ids": {member.client_id: member.member_id for member in described.members},
    }


class _ShareGroupPoller:
    """Asks one broker after another until it finds the coordinator, and then stays with it."""

    def __init__(self, admin: AdminClient, access: Access, group: str) -> None:
        self._admin = admin
        self._security = access.security()
        self._group = group
        self._candidates: list[tuple[str, int]] = []

    def __call__(self) -> Mapping[str, Any] | None:
        if not self._candidates:
            with suppress(KafkaException):
                brokers = self._admin.list_topics(timeout=_LIMIT_S).brokers.values()
                self._candidates = [(str(broker.host), broker.port) for broker in brokers]
        while self._candidates:
            asked_ns = time.monotonic_ns()
            described = describe_share_group(
                self._candidates[-1], self._security, self._group, timeout_s=_LIMIT_S
            )
            if described is not None:
                return {
                    "asked_ns": asked_ns,
                    "answered_ns": time.monotonic_ns(),
                    **asdict(described),
                }
            self._candidates.pop()
        return None


def main(settings: Mapping[str, Any]) -> NoReturn:
    """Answer each line of stdin with the coordinator's response, or with null if there is none."""
    access, group = Access.read(settings), settings["group"]
    admin = AdminClient({**CLIENT_CONFIG, **access.config()})
    describe = (
        _ShareGroupPoller(admin, access, group)
        if settings.get("is_share")
        else partial(_describe_group, admin, group)
    )
    answered_s = time.monotonic()
    while time.monotonic() - answered_s < settings["in_vain_s"] and sys.stdin.readline():
        response = describe()
        if response is not None:
            answered_s = time.monotonic()
        sys.stdout.write(json.dumps(response) + "\n")
        sys.stdout.flush()
    # librdkafka's clean-up may wait for brokers that a fault has frozen.
    os._exit(0)


if __name__ == "__main__":
    main(json.loads(sys.argv[1]))

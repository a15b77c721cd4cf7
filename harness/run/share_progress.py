"""Configures a share group, and follows it until it has finished every record.

The broker's start offset cannot show this: it lags until the next write of the group's state, and
it also passes records that were wrongly skipped. The clients' raw histories are read instead.
"""

import time
from collections.abc import Iterator, Mapping
from dataclasses import asdict
from typing import Any

from harness.core.kafka import share
from harness.core.kafka.share import ShareLimits
from harness.core.op import OpType
from harness.core.workload import Sharing
from harness.history.format import SEND_TYPES, read_frames
from harness.run.context import RunContext
from harness.run.group_watch import GroupWatch

_GROUP_CONFIG = {"share.auto.offset.reset": "earliest", "share.isolation.level": "read_committed"}
_QUIET_S = 1.0
"""The histories are read once the members have received nothing for this long."""
_VIEW_S = 3.0
_OK = SEND_TYPES.index(OpType.OK)


def configure_share_group(workload: Sharing, context: RunContext) -> ShareLimits:
    """Make the group read committed records from the start; record and return its limits.

    Raises UsageError or ClusterBroken if the cluster does not accept the group's configuration.
    """
    admin = context.cluster.admin
    admin.alter_group_config(workload.group, _GROUP_CONFIG)
    brokers = [admin.broker_config(broker.node_id) for broker in context.cluster.brokers]
    group = admin.group_config(workload.group)

    def effective(name: str) -> list[int]:
        """Return each broker's value. A group's own setting has no `group.` prefix."""
        return [int(config[f"group.{name}"]) for config in brokers] + (
            [int(group[name])] if name in group else []
        )

    limits = ShareLimits(
        lock_s=min(effective("share.record.lock.duration.ms")) / 1000,
        delivery_limit=effective("share.delivery.count.limit")[-1],
        session_s=max(effective("share.session.timeout.ms")) / 1000,
    )
    if limits != workload.share_limits:
        context.progress.say(
            f"The cluster's own limits apply: a lock of {limits.lock_s:g} s, "
            f"{limits.delivery_limit} delivery attempts and a session of {limits.session_s:g} s."
        )
    context.run_dir.update(group={**workload.described(), "share": asdict(limits)})
    return limits


class ShareProgress:
    """The progress of a share group.

    A record is finished once a member tried to accept or reject it, or received it for the last
    permitted time. Every offset holds a record, unless the producers use transactions. In that
    case the acknowledged sends count.
    """

    def __init__(
        self, context: RunContext, watch: GroupWatch, limits: ShareLimits, *, transactional: bool
    ) -> None:
        self.stuck_after_s = limits.stuck_after_s
        self._context = context
        self._watch = watch
        self._limit = limits.delivery_limit
        self._transactional = transactional
        self._last_activity = (0, 0.0)
        self._positions: dict[int, int] = {}
        self._read_for: object = None

    @property
    def activity(self) -> int:
        """The number of deliveries."""
        members = (c for c in self._context.clients if "member" in c.spec.settings)
        return sum(int(member.counts.get("processed", 0)) for member in members)

    def positions(self, ends: Mapping[int, int | None]) -> Mapping[int, int]:
        """Return each partition's first unfinished offset, as of the last quiet moment."""
        activity, now_s = self.activity, time.monotonic()
        known = {partition: end for partition, end in ends.items() if end is not None}
        if activity != self._last_activity[0]:
            self._last_activity = (activity, now_s)
        elif now_s - self._last_activity[1] >= _QUIET_S and self._read_for != (activity, known):
            self._positions, self._read_for = self._first_unfinished(known), (activity, known)
        view = self._watch.view
        is_answering = view is not None and now_s - view.answered_ns / 1e9 < _VIEW_S
        return self._positions if is_answering else {}

    def _first_unfinished(self, ends: Mapping[int, int]) -> dict[int, int]:
        is_open = {p: bytearray([not self._transactional]) * end for p, end in ends.items()}

        def mark(row: Mapping[str, Any], *, is_due: bool) -> None:
            offsets = is_open.get(row["partition"], bytearray())
            if row["offset"] is not None and 0 <= row["offset"] < len(offsets):
                offsets[row["offset"]] = is_due

        for send in self._rows("producer", "send") if self._transactional else ():
            if send["type"] == _OK:
                mark(send, is_due=True)
        for event in self._rows("consumer", "event"):
            is_last = event["f"] == share.ACQUIRED and int(event["detail"]) >= self._limit
            if is_last or (event["f"] == share.ACKNOWLEDGE and event["detail"] != "release"):
                mark(event, is_due=False)
        return {p: (offsets + b"\1").index(1) for p, offsets in is_open.items()}

    def _rows(self, role: str, table: str) -> Iterator[dict[str, Any]]:
        for client in self._context.clients:
            path = self._context.run_dir.raw_history / f"process-{client.spec.process}.arrows"
            if client.spec.role == role and path.is_file() and path.stat().st_size:
                for _, batch in read_frames(path):
                    if batch.schema.metadata[b"table"] == table.encode():
                        yield from batch.to_pylist()

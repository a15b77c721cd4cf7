"""Derives from the clients' counters what each of them has to do, and how far it has got."""

from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from harness.core.support.grouping import by_key
from harness.history.work import ClientWork
from harness.journals.clients import TaskKind

_BACKLOG_SAMPLES = 10


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientSample:
    """A running client's latest progress line."""

    process: int
    is_producer: bool
    topic: str
    counts: Mapping[str, Any]
    work: ClientWork

    def position(self, partition: int) -> int:
        """Return the offset of the last record that it polled; -1 before the first."""
        return int(self.counts.get("last_polled", {}).get(f"{self.topic}-{partition}", -1))


@dataclass(frozen=True, slots=True, kw_only=True)
class Task:
    """Something that a client has to keep doing.

    `done` changes when the client makes progress. `supply` changes when it gets new work, and is
    None if it always has some.
    """

    process: int
    kind: TaskKind
    partition: int | None = None
    done: object
    supply: object = None


class ClientTasks:
    """Follows one topic's readable records and its clients from sample to sample."""

    def __init__(self) -> None:
        self._partitions = 0
        self._newest: dict[int, int] = {}
        self._earlier: deque[dict[int, int]] = deque(maxlen=_BACKLOG_SAMPLES)
        self._unstable: dict[int, int] = {}
        self._before: dict[int, ClientSample] = {}
        self._backlog_polls: dict[int, object] = {}
        self._unowned: dict[tuple[str, int], tuple[list[int], int]] = {}

    def update(self, clients: Sequence[ClientSample], stable_ends: Mapping[int, int]) -> list[Task]:
        """Return the current tasks. `stable_ends` has the last stable offsets that are known."""
        self._follow_log(clients, stable_ends)
        groups = by_key(clients, lambda client: client.work.group)
        tasks: list[Task] = []
        for client in clients:
            tasks += _sending(client) if client.is_producer else ()
            tasks += self._reading(client)
            tasks += self._in_group(client, groups[client.work.group]) if client.work.group else ()
            tasks.append(Task(process=client.process, kind="silent", done=client.counts["t_ns"]))
        self._before |= {client.process: client for client in clients}
        for group in filter(None, groups):
            tasks += self._of_group(groups[group])
        return tasks

    def _of_group(self, members: Sequence[ClientSample]) -> Iterator[Task]:
        """Yield the partitions that have changed hands or lain idle since a member last read them.

        In a group that rebalances without end, no member has a task of its own for long.
        """
        first = min(members, key=lambda member: (len(member.work.owned or ()), member.process))
        ever = [each for each in self._before.values() if each.work.group == first.work.group]
        for partition, newest in self._newest.items() if first.work.owned is not None else ():
            positions = sorted(filter(None, (each.position(partition) + 1 for each in ever)))
            key = first.work.group, partition
            read, process = self._unowned.get(key, (None, None))
            is_known = read == positions and any(member.process == process for member in members)
            if not is_known:
                if any(partition in (member.work.owned or ()) for member in members):
                    continue
                self._unowned[key] = positions, first.process
            if max(positions, default=0) <= newest:
                yield Task(
                    process=self._unowned[key][1],
                    kind="join",
                    partition=partition,
                    done=positions,
                    supply=newest,
                )

    def _follow_log(self, clients: Sequence[ClientSample], ends: Mapping[int, int]) -> None:
        """Find each partition's newest record that every consumer can receive."""
        self._partitions = len(ends) or self._partitions
        transactors = [client for client in clients if "committed" in client.counts]
        if not transactors and not self._unstable:
            self._newest |= {partition: end - 1 for partition, end in ends.items() if end}
        # The log can end in markers and aborted records, and an open transaction hides the rest.
        for partition, offset in self._unstable.items():
            if offset < ends.get(partition, 0):
                self._newest[partition] = offset
        for client in transactors:
            before = self._before.get(client.process)
            known = before.work.committed_offsets if before else {}
            for name, offset in client.work.committed_offsets.items() - known.items():
                waiting = self._unstable.get(int(name), offset)
                is_waiting = waiting != self._newest.get(int(name))
                self._unstable[int(name)] = min(waiting, offset) if is_waiting else offset
        self._earlier.append(dict(self._newest))

    def _reading(self, client: ClientSample) -> Iterator[Task]:
        owned, before = client.work.owned or (), self._before.get(client.process, client)
        # Records of one partition can wait in the client behind the backlog of another.
        if any(
            before.position(p) != client.position(p) < self._earlier[0].get(p, 0) for p in owned
        ):
            self._backlog_polls[client.process] = client.counts["polled"]
        for partition in owned:
            position, newest = client.position(partition), self._newest.get(partition, -1)
            if position < newest:
                yield Task(
                    process=client.process,
                    kind="poll",
                    partition=partition,
                    supply=newest,
                    done=(position, self._backlog_polls.get(client.process)),
                )

    def _in_group(self, client: ClientSample, members: Sequence[ClientSample]) -> Iterator[Task]:
        process, work, polled = client.process, client.work, client.counts["polled"]
        if work.commits is not None and polled:
            yield Task(process=process, kind="commit", done=work.commits, supply=polled)
        # Every assignor gives each member a partition of a single topic, if there are enough.
        has_partition = work.owned is None or len(members) <= len(self._newest)
        # Whichever that is, it has new records if all partitions do.
        growing = self._newest.items() - self._earlier[0].items()
        if has_partition and 0 < self._partitions == len(growing):
            yield Task(process=process, kind="poll", done=polled)
        claimed = {partition for each in members for partition in each.work.owned or ()}
        if work.owned == [] and (has_partition or self._newest.keys() - claimed):
            yield Task(process=process, kind="join", done=polled)


def _sending(client: ClientSample) -> Iterator[Task]:
    process, work = client.process, client.work
    kind: TaskKind = "transaction" if "committed" in client.counts else "send"
    yield Task(process=process, kind=kind, done=client.counts["ok"])
    for name, failed in work.failed.items():
        acked = work.acked.get(name, 0)
        yield Task(process=process, kind=kind, partition=int(name), done=acked, supply=failed)
    if work.oldest_send is not None:
        yield Task(process=process, kind="in-flight", done=work.oldest_send)

"""Injected anomalies in the processing and commits of consumer groups."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from operator import itemgetter
from typing import Any

from harness.core.coordinators import OFFSETS_TOPIC
from harness.core.support.grouping import by_key
from harness.journals.members import MEMBERS, GroupAwaited, GroupEvent
from verifiers.facts.history.consumption import EXACTLY_ONCE, MAY_SKIP
from verifiers.run_folder.folder import TopicPartition, partition_name
from verifiers.run_folder.group import STALLED
from verifiers.self_test.injection import (
    InjectedChange,
    injected,
    injection,
    violation_at,
    violation_of,
)
from verifiers.self_test.run_contents import NotInjectable, Record, RunContents, first_of
from verifiers.self_test.run_copy import RunCopy

_JOINS = ("subscribe", "assign")
_PLACE = ("topic", "partition", "offset")
_BOUND_S = 60.0


@injection("consume-skip")
def consume_skip(copy: RunCopy) -> InjectedChange:
    """Remove the `processed` event of a record below a committed offset."""
    groups = Groups(copy.contents)
    row, group, _, record = groups.one_processed()
    copy.drop_row("event", row)
    return injected(
        f"group {group} never processed {record.name}",
        violation_of(
            "consume-skip",
            record,
            process=groups.last_reader(group, record),
            kind=groups.commit_mode(group),
            detail={"group": group},
        ),
    )


@injection("consume-repeat")
def consume_repeat(copy: RunCopy) -> InjectedChange:
    """Process a record again at the end of the run, long after it was committed."""
    groups = Groups(copy.contents)
    row, group, member, record = groups.one_processed()
    event = copy.contents.rows("event").row(row)
    copy.add("event", **(event | {"op": None, "time_ns": copy.contents.after_ns}))
    mode = EXACTLY_ONCE if groups.members[member, group] == EXACTLY_ONCE else "committed"
    return injected(
        f"group {group} processed {record.name} again",
        violation_of(
            "consume-repeat",
            record,
            value=None,
            process=member,
            kind=groups.kind_of_loss(group, record.topic_partition, mode),
            detail={"group": group, "after_process": str(member)},
        ),
    )


@injection("lost-commit")
def lost_commit(copy: RunCopy) -> InjectedChange:
    """Add a final offset fetch that returns less than the committed offset."""
    groups = Groups(copy.contents)
    group, tp, offset = groups.last_commit()
    member = next(process for process, member_group in groups.members if member_group == group)
    asked_ns = copy.contents.after_ns
    copy.add(
        "event",
        process=member,
        f="offset-fetch",
        topic=tp[0],
        partition=tp[1],
        offset=offset - 1,
        time_ns=asked_ns + 1,
        detail=str(asked_ns),
    )
    return injected(
        f"group {group} committed {offset} on {partition_name(tp)} but fetched {offset - 1}",
        violation_at(
            "lost-commit",
            tp,
            offset,
            process=member,
            kind=groups.kind_of_loss(group, tp, "in-sync"),
            detail={"group": group, "fetched": str(offset - 1)},
        ),
    )


@injection("group-stuck")
def group_stuck(copy: RunCopy) -> InjectedChange:
    """Record that the group stalled before the end of a partition on a healthy cluster."""
    group = copy.contents.run.group
    if group is None:
        raise NotInjectable("the run has no consumer group with changing members")
    reached = (e for e in group.ends if group.caught_up and e.why is None and e.committed)
    end = first_of(reached, f"the group {group.name} did not catch up in the unchanged run")
    bound_s = end.bound_s or _BOUND_S
    partition, committed = int(end.partition or 0), int(end.committed or 0)

    def behind(old: GroupEvent) -> GroupEvent:
        if not isinstance(old, GroupAwaited):
            return old
        if old.event == "caught-up":
            old = replace(
                old,
                event="behind",
                working=(0,),
                silent=(),
                strangers=(),
                brokers_well=True,
                bound_s=bound_s,
                still_s=bound_s,
            )
        return replace(
            old,
            committed={**old.committed, str(partition): committed - 1},
            ends={**old.ends, str(partition): committed},
        )

    copy.edit_lines(MEMBERS, lambda events: map(behind, events))
    return injected(
        f"group {group.name} stalled before the end of {end.topic}/{partition}",
        violation_at(
            "group-stuck",
            (end.topic, partition),
            committed - 1,
            kind=STALLED,
            detail={"group": group.name, "end": str(committed)},
        ),
    )


class Groups:
    """The groups whose members record what they process. Raises NotInjectable if there are none."""

    def __init__(self, contents: RunContents) -> None:
        self._contents = contents
        self.members: dict[tuple[int, str], str] = {}
        for _, process, detail in self._events(*_JOINS, columns=("process", "detail")):
            commits, space, group = (detail or "").partition(" ")
            if space:
                self.members[process, group] = commits
        self._by_process = by_key(self.members, itemgetter(0))
        if not self.members or not contents.rows("event").among("f", "processed").any():
            raise NotInjectable("no member of a group recorded what it processed")

    def commit_mode(self, group: str) -> str:
        """Return a group's commit mode; the weakest if its members differ, as in `consume_skip`."""
        modes = sorted(
            mode for (_, member_group), mode in self.members.items() if member_group == group
        )
        return next((mode for mode in modes if mode in MAY_SKIP), modes[0])

    def kind_of_loss(self, group: str, tp: TopicPartition, kind: str) -> str:
        """Return `kind`, unless a fault has destroyed a copy of the last commit."""
        committed_ns, _ = self._committed()[group, tp]
        is_destroyed = any(
            cut.topic == OFFSETS_TOPIC and committed_ns < (cut.at_ns or 0)
            for cut in self._contents.truncations_by_faults
        )
        return "partly-destroyed" if is_destroyed else kind

    def one_processed(self) -> tuple[int, str, int, Record]:
        """Return the event row, group, member and a clean record processed once and committed."""
        committed = self._committed()
        by_place = {
            (record.topic_partition, record.offset): record for record in self._contents.clean
        }
        done = [
            (group, (topic, partition), offset, process, row)
            for row, process, topic, partition, offset in self._events(
                "processed", columns=("process", *_PLACE)
            )
            for _, group in self._by_process.get(process, ())
        ]
        times = Counter(entry[:3] for entry in done)
        for group, tp, offset, process, row in done[len(done) // 2 :] + done:
            record = by_place.get((tp, offset))
            if (
                record is not None
                and times[group, tp, offset] == 1
                and len(self._by_process[process]) == 1
                and offset < committed.get((group, tp), (0, -1))[1]
                and not self._contents.has_any(("consume-skip", "consume-repeat"), tp)
            ):
                return row, group, process, record
        raise NotInjectable("no group processed a clean record once and committed it")

    def last_reader(self, group: str, record: Record) -> int | None:
        """Return the member that polled a record last, if any did."""
        polls = self._contents.rows("poll")
        members = [process for process, member_group in self.members if member_group == group]
        given = polls.among("value", record.value) & polls.among("process", *members)
        cells = list(polls.cells(given, "process", "time_ns"))
        return max(cells, key=itemgetter(2))[1] if cells else None

    def last_commit(self) -> tuple[str, TopicPartition, int]:
        """Return the group, partition and offset of a partition's last commit."""
        for (group, tp), (_, offset) in sorted(self._committed().items()):
            if offset > 0 and not self._contents.has_any(("lost-commit",), tp):
                return group, tp, offset
        raise NotInjectable("no commit of a group was acknowledged")

    def _committed(self) -> dict[tuple[str, TopicPartition], tuple[int, int]]:
        """Return the time and offset of the last acknowledged commit, by group and partition."""
        last_commits: dict[tuple[str, TopicPartition], tuple[int, int]] = {}
        commits = self._events("committed", columns=("process", *_PLACE, "time_ns"))
        for _, process, topic, partition, offset, time_ns in commits:
            if offset is not None:
                for _, group in self._by_process.get(process, ()):
                    key, commit = (group, (topic, partition)), (time_ns, offset)
                    last_commits[key] = max(last_commits.get(key, commit), commit)
        return last_commits

    def _events(self, *kinds: str, columns: Sequence[str]) -> Iterator[tuple[Any, ...]]:
        events = self._contents.rows("event")
        return events.cells(events.among("f", *kinds), *columns)

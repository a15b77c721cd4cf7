"""Situations of failed, slow, emptied and corrupted disks."""

from collections.abc import Iterator
from itertools import pairwise

from harness.journals.faults import FOR_EVER_NS
from verifiers.facts.causes.run_events import RunEvents, after_silence
from verifiers.facts.causes.window import states_during
from verifiers.facts.situations.situation import Occurrence, situation
from verifiers.run_folder.folder import partition_name

_BURST_NS = 3_000_000_000


def _logged(events: RunEvents, kind: str) -> Iterator[Occurrence]:
    for at_ns, broker in after_silence(events.broker_lines[kind], _BURST_NS):
        yield Occurrence(at_ns=at_ns, where=f"broker {broker}")


@situation("log-directory-offline")
def log_directory_offline(events: RunEvents) -> Iterator[Occurrence]:
    """A broker takes a log directory offline after an I/O error."""
    yield from _logged(events, "directory offline")


@situation("corrupt-log-recovered")
def corrupt_log_recovered(events: RunEvents) -> Iterator[Occurrence]:
    """A starting broker finds a corrupt batch or index."""
    yield from _logged(events, "corrupt")


@situation("leader-kept-on-slow-disk")
def leader_kept_on_slow_disk(events: RunEvents) -> Iterator[Occurrence]:
    """A broker leads a partition for as long as its disk is slow or stalled."""
    for fault in events.faults:
        if not fault.traits.slows_disk:
            continue
        for partition, states in events.state_spans.items():
            leaders = {state.leader for state in states.during(fault.decided_ns, fault.end_ns)}
            if len(leaders) == 1 and leaders <= fault.victims:
                yield Occurrence(at_ns=fault.decided_ns, where=partition_name(partition))


@situation("emptied-replica-back-in-isr")
def emptied_replica_back_in_isr(events: RunEvents) -> Iterator[Occurrence]:
    """A replica whose whole log a fault destroyed rejoins the ISR."""
    states_by_partition = dict(events.states())
    for at_ns, cut in events.cuts:
        if not cut.cause or cut.to > 0:
            continue
        states = states_by_partition.get(cut.topic_partition, ())
        for before, after in pairwise(states_during(states, at_ns, FOR_EVER_NS)):
            if after.from_ns > at_ns and cut.broker in set(after.isr) - set(before.isr):
                where = f"{partition_name(cut.topic_partition)} on broker {cut.broker}"
                yield Occurrence(at_ns=after.from_ns, where=where)
                break

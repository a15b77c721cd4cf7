"""Situations of the ISR and of replica logs."""

from collections.abc import Callable, Iterator
from itertools import zip_longest

from harness.journals.faults import FOR_EVER_NS
from verifiers.facts.causes.run_events import RunEvents, after_silence
from verifiers.facts.situations.situation import Occurrence, situation
from verifiers.facts.timeline.partition_states import CommittedState
from verifiers.run_folder.folder import partition_name


def _entered(events: RunEvents, holds: Callable[[CommittedState], bool]) -> Iterator[Occurrence]:
    """Yield each transition of a partition into a state for which `holds` is true."""
    for partition, states in events.states():
        for number, state in enumerate(states):
            if holds(state) and (number == 0 or not holds(states[number - 1])):
                yield Occurrence(at_ns=state.from_ns, where=partition_name(partition))


@situation("isr-at-minimum")
def isr_at_minimum(events: RunEvents) -> Iterator[Occurrence]:
    """An ISR shrinks to exactly min.insync.replicas, and one more loss stops the writes."""
    contract = events.run.contract
    if contract.min_isr < contract.replication_factor:
        yield from _entered(events, lambda state: len(state.isr) == contract.min_isr)


@situation("isr-below-minimum")
def isr_below_minimum(events: RunEvents) -> Iterator[Occurrence]:
    """An ISR is smaller than min.insync.replicas, and the leader rejects writes.

    Detected from rejections in broker logs or in responses to producers.
    """
    if events.broker_lines["refused"] or events.sends.refused:
        yield from _entered(events, lambda state: len(state.isr) < events.run.contract.min_isr)


@situation("isr-of-one")
def isr_of_one(events: RunEvents) -> Iterator[Occurrence]:
    """A replicated partition has one in-sync replica left."""
    if events.run.contract.replication_factor > 1:
        yield from _entered(events, lambda state: len(state.isr) == 1)


@situation("last-isr-member-lost")
def last_isr_member_lost(events: RunEvents) -> Iterator[Occurrence]:
    """The last in-sync replica is lost, and the partition has no leader."""
    for partition, states in events.states():
        where = partition_name(partition)
        for before, after in zip_longest(states, states[1:]):
            if after and before.leader is not None and after.leader is None:
                yield Occurrence(at_ns=after.from_ns, where=where)
            elif len(before.isr) == 1:
                # If the controller is down as well, nothing records that there is no leader.
                until_ns = after.from_ns if after else FOR_EVER_NS
                for fault in events.fault_spans.during(before.from_ns, until_ns):
                    is_crash = fault.traits.is_crash and not fault.traits.hits_code
                    is_alone = before.from_ns <= fault.decided_ns < until_ns
                    if is_crash and is_alone and before.leader in fault.victims:
                        yield Occurrence(at_ns=fault.decided_ns, where=where)


@situation("log-truncated")
def log_truncated(events: RunEvents) -> Iterator[Occurrence]:
    """A replica's log is truncated, to follow its leader or by a power loss."""
    for at_ns, cut in events.cuts:
        yield Occurrence(
            at_ns=at_ns, where=f"{cut.topic}-{cut.partition} on broker {cut.who} to {cut.to}"
        )


@situation("unclean-shutdown-recovered")
def unclean_shutdown_recovered(events: RunEvents) -> Iterator[Occurrence]:
    """A broker starts after an unclean shutdown, and recovers its logs."""
    # A broker writes a line for each of its logs.
    for at_ns, broker in after_silence(events.broker_lines["recovered"], _RECOVERY_NS):
        yield Occurrence(at_ns=at_ns, where=f"broker {broker}")


@situation("fault-during-recovery")
def fault_during_recovery(events: RunEvents) -> Iterator[Occurrence]:
    """A fault begins before every ISR has recovered from an earlier, healed fault."""
    copies = events.run.contract.replication_factor
    first_healed_ns = min((fault.end_ns for fault in events.faults), default=FOR_EVER_NS)
    for fault in events.faults:
        if first_healed_ns <= fault.decided_ns and any(
            len(state.isr) < copies
            for states in events.state_spans.values()
            for state in states.at(fault.decided_ns)
        ):
            yield Occurrence(at_ns=fault.decided_ns, where=f"fault {fault.id}")


_RECOVERY_NS = 3_000_000_000

"""Situations that involve two Kafka versions."""

from collections.abc import Iterator

from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.situations.situation import Occurrence, situation
from verifiers.run_folder.versions import version_history


@situation("fault-in-mixed-versions")
def fault_in_mixed_versions(events: RunEvents) -> Iterator[Occurrence]:
    """A planned fault begins while the brokers run two Kafka versions."""
    versions = version_history(events.run)
    for fault in events.faults:
        at_ns = fault.injected_ns
        if at_ns is None or fault in versions.restarts.values():
            continue
        if {versions.of_node(node, at_ns) for node in versions.restarts} - {versions.oldest(at_ns)}:
            yield Occurrence(at_ns=at_ns, where=f"fault {fault.id}")


@situation("new-leader-on-older-version")
def new_leader_on_older_version(events: RunEvents) -> Iterator[Occurrence]:
    """Leadership moves from an upgraded broker to one that still runs the old version."""
    versions = version_history(events.run)
    for change in events.tested_leader_changes if versions.restarts else ():
        old, new = change.before.leader, change.after.leader
        if old is None or new is None:
            continue
        if (
            versions.of_node(old, change.at_ns)
            != versions.of_node(new, change.at_ns)
            == versions.old
        ):
            yield Occurrence(at_ns=change.at_ns, where=change.where)

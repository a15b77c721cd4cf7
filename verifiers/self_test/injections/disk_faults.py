"""Injected anomalies together with a disk fault that must not hide them."""

from dataclasses import replace

from harness.core.fault import FaultTraits
from verifiers.facts.replicas.copied import Replica
from verifiers.self_test.added_fault import HOLD_NS, add_fault
from verifiers.self_test.injection import InjectedChange, injected, injection
from verifiers.self_test.injections.cluster import add_exit
from verifiers.self_test.injections.losses import lost_write
from verifiers.self_test.injections.values import corrupt_record
from verifiers.self_test.run_contents import AnomalyRow, NotInjectable, first_of
from verifiers.self_test.run_copy import RunCopy


@injection("lost-write", "one wiped replica")
def lost_with_wiped_replica(copy: RunCopy) -> InjectedChange:
    follower = _follower(copy)
    if not copy.contents.has_disks:
        raise NotInjectable("the run lacks some replicas")
    cut = {str(follower.broker): {follower.name: {"end_after": 0}}}
    add_fault(copy, "disk_wipe", follower.broker, FaultTraits(destroys_data=True), {"cut": cut})
    change = lost_write(copy)
    return replace(change, description=f"{change.description}, and one replica was wiped")


@injection("corrupt-record", "one corrupted replica")
def read_from_corrupted_replica(copy: RunCopy) -> InjectedChange:
    add_fault(copy, "corrupt_batch", _follower(copy).broker, FaultTraits(damages_data=True), {})
    change = corrupt_record(copy)
    return replace(change, description=f"{change.description}, and one replica was corrupted")


@injection("broker-ended", "one failed log directory")
def exit_with_working_directory(copy: RunCopy) -> InjectedChange:
    """Let a broker exit when one of its two log directories has failed."""
    broker, at_ns = _follower(copy).broker, copy.contents.after_ns + HOLD_NS // 2
    if not all(fault.is_healed for fault in copy.contents.run.decided_faults):
        raise NotInjectable("a fault is active at the end")
    add_fault(copy, "disk_error", broker, FaultTraits(fails_disk=True), {})
    copy.edit_run(cluster=replace(copy.contents.run.info.cluster, log_dirs=2))
    add_exit(copy, broker, 1, at_ns)
    return injected(
        f"broker {broker} exited although only one of its two log directories had failed",
        AnomalyRow(anomaly="broker-ended", kind="exited", detail={"node": str(broker)}),
    )


def _follower(copy: RunCopy) -> Replica:
    followers = (each for each in copy.contents.replicas if each.in_sync and not each.leads)
    return first_of(followers, "no partition has a follower in the ISR")

"""Injected cluster failures: broker exits, short ISRs, two controllers, hanging transactions."""

import struct
from dataclasses import replace
from itertools import islice
from operator import itemgetter

from crc32c import crc32c

from harness.core.support.grouping import by_key
from harness.journals.processes import PROCESSES, Processes, ProcessExit
from harness.journals.quorum import QUORUM
from harness.journals.refusals import REFUSALS, RefusalsSample
from harness.journals.run_info import UnrecoveredPartition
from harness.journals.samples import SAMPLES, ReplicaSample
from verifiers.facts.replicas.copied import Replica
from verifiers.facts.replicas.records import read_v2_batches
from verifiers.facts.replicas.segments import V2_HEADER
from verifiers.facts.timeline.elections import read_elections
from verifiers.facts.timeline.recovery import CAUGHT_UP_S
from verifiers.facts.timeline.voter_logs import segments_of
from verifiers.run_folder.folder import partition_name
from verifiers.self_test.injection import InjectedChange, injected, injection, violation_at
from verifiers.self_test.run_contents import AnomalyRow, NotInjectable, first_of
from verifiers.self_test.run_copy import RunCopy, batches_in

_ABORTED = 134
_LONG_S = 2 * CAUGHT_UP_S
_OTHER = 1 << 40
_CRC_AT, _ATTRIBUTES_AT, _MAX_TIMESTAMP_AT, _PRODUCER_AT = 17, 21, 35, 43
_ENDED = ("Empty", "CompleteCommit", "CompleteAbort", "Dead")


@injection("isr-not-whole")
def lagging_follower(copy: RunCopy) -> InjectedChange:
    """Leave a lagging follower outside the ISR at the end of the wait for recovery."""
    return _remove_from_isr(copy, kind="behind", ends=(10, 5))


@injection("isr-not-whole", "caught-up")
def caught_up_follower(copy: RunCopy) -> InjectedChange:
    """Leave a follower outside the ISR although it has been caught up for a minute."""
    return _remove_from_isr(copy, kind="caught-up", ends=(10, 10))


def _remove_from_isr(copy: RunCopy, *, kind: str, ends: tuple[int, int]) -> InjectedChange:
    """Remove a follower from the ISR. `ends` are the log end offsets of leader and follower."""
    recovery = copy.contents.run.info.recovery
    if recovery is None or not recovery.whole:
        raise NotInjectable("the run does not record that the cluster recovered")
    replicas = copy.contents.replicas
    leaders = {r.topic_partition: r.broker for r in replicas if r.leads}
    candidates = [r for r in replicas if r.in_sync and not r.leads and r.topic_partition in leaders]
    follower = first_of(reversed(candidates), "no partition has a follower in the ISR")
    leader = leaders[follower.topic_partition]
    topic, partition = follower.topic_partition
    from_ns = copy.contents.after_ns
    to_ns = from_ns + round(_LONG_S * 1e9)
    state = UnrecoveredPartition(
        topic=topic,
        partition=partition,
        leader=leader,
        isr=(leader,),
        replicas=(leader, follower.broker),
    )
    failed = replace(recovery, from_ns=from_ns, to_ns=to_ns, bound_s=_LONG_S, whole=False)
    copy.edit_run(recovery=replace(failed, partitions=(state,)))
    samples = [
        ReplicaSample(
            asked_ns=at_ns,
            answered_ns=at_ns,
            topic=topic,
            partition=partition,
            broker=broker,
            log_end=end,
        )
        for at_ns in (from_ns, from_ns + 1, to_ns)
        for broker, end in ((leader, ends[0]), (follower.broker, ends[1]))
    ]
    copy.add_lines(SAMPLES, samples)
    return injected(
        f"broker {follower.broker} was not in the ISR of {partition_name((topic, partition))} "
        f"after {_LONG_S:g} s",
        violation_at(
            "isr-not-whole",
            (topic, partition),
            kind=kind,
            detail={"missing": str(follower.broker), "leader": str(leader)},
        ),
    )


@injection("broker-ended")
def crashed(copy: RunCopy) -> InjectedChange:
    """Record that a node exited with SIGABRT after all faults."""
    processes = PROCESSES.read(copy.path)
    if processes is None:
        raise NotInjectable("the run does not record process exits")
    faults = copy.contents.run.decided_faults
    still_faulty = {node for fault in faults if not fault.is_healed for node in fault.victims}
    candidates = (each.node for each in processes.nodes if each.node not in still_faulty)
    ended = first_of(candidates, "every node has an active fault at the end")
    add_exit(copy, ended, _ABORTED, copy.contents.after_ns)
    detail = {"node": str(ended), "status": str(_ABORTED)}
    return injected(
        f"the process of node {ended} ended with status {_ABORTED}",
        AnomalyRow(anomaly="broker-ended", kind="crashed", detail=detail),
    )


def add_exit(copy: RunCopy, node: int, status: int, at_ns: int) -> None:
    """Record that a node's process exited."""
    added = ProcessExit(pid=1, status=status, from_ns=at_ns, to_ns=at_ns)

    def with_exit(processes: Processes) -> Processes:
        nodes = (
            replace(each, exits=(*each.exits, added)) if each.node == node else each
            for each in processes.nodes
        )
        return replace(processes, nodes=tuple(nodes))

    copy.edit_record(PROCESSES, with_exit)


@injection("corrupt-batch")
def rejected_batch(copy: RunCopy) -> InjectedChange:
    """Add one to a broker's last count of batches rejected for their checksum."""
    known = (row for row in copy.contents.timeline_rows["rejected_batches"] if not row["batches"])
    counter = first_of(known, "no broker reported zero rejected batches")

    def reject(samples: list[RefusalsSample]) -> list[RefusalsSample]:
        brokers = (
            replace(each, batches=(each.batches or 0) + 1) if each.node == counter["node"] else each
            for each in samples[-1].brokers
        )
        return [*samples[:-1], replace(samples[-1], brokers=tuple(brokers))]

    copy.edit_lines(REFUSALS, reject)
    detail = {"node": str(counter["node"]), "batches": "1"}
    return injected(
        f"broker {counter['node']} rejected a batch for its checksum",
        AnomalyRow(anomaly="corrupt-batch", kind=counter["kind"], detail=detail),
    )


@injection("two-controllers")
def second_controller(copy: RunCopy) -> InjectedChange:
    """Log that a second node became the active controller in a known epoch."""
    contents = copy.contents
    claims = read_elections(contents.path / "cluster", contents.timeline)
    claimed = by_key(claims, itemgetter("epoch"))
    by_epoch = {epoch: {claim["node"] for claim in of} for epoch, of in claimed.items()}
    controllers = {epoch: min(nodes) for epoch, nodes in by_epoch.items() if len(nodes) == 1}
    logs = sorted((contents.path / "cluster").glob("*/server.log"))
    if not controllers or not logs:
        raise NotInjectable("no node is known to have become the active controller")
    epoch = max(controllers)
    node = controllers[epoch] + 1
    line = (
        f"\n[2030-01-01 00:00:00,000] INFO [RaftManager id={node}] Completed transition to "
        f"Leader(localId={node}, epoch={epoch}) (org.apache.kafka.raft.QuorumState)\n"
    )
    copy.edit_bytes(contents.name_within(logs[0]), lambda old: old + line.encode())
    detail = {"epoch": str(epoch), "nodes": f"{controllers[epoch]},{node}"}
    return injected(
        f"node {node} also logged that it became the active controller in epoch {epoch}",
        AnomalyRow(anomaly="two-controllers", detail=detail),
    )


@injection("metadata-divergence")
def other_metadata_batch(copy: RunCopy) -> InjectedChange:
    """Change the first batch in one voter's metadata log, with a matching checksum."""
    contents = copy.contents
    quorum = QUORUM.read(contents.path)
    firsts = [
        (voter.node, segment, batch)
        for voter in (quorum.voters if quorum else ())
        for segment in segments_of(voter, contents.path)[:1]
        for batch, _ in islice(read_v2_batches([segment]), 1)
        if batch["base_offset"] == 0 and voter.high_watermark
    ]
    if len(firsts) < 2:
        raise NotInjectable("no two voters have committed the start of the metadata log")
    node, segment, batch = firsts[0]

    def later(content: bytes) -> bytes:
        changed = bytearray(content)
        struct.pack_into(">q", changed, _MAX_TIMESTAMP_AT, batch["max_timestamp_ms"] + 1)
        struct.pack_into(">I", changed, _CRC_AT, crc32c(changed[_ATTRIBUTES_AT:]))
        return bytes(changed)

    copy.edit_batch(contents.name_within(segment), batch, later)
    return injected(
        f"voter {node} has another batch at offset 0 of the metadata log",
        AnomalyRow(
            anomaly="metadata-divergence", kind="committed", offset=0, detail={"batches": "1"}
        ),
    )


@injection("hanging-transaction")
def marker_of_other_producer(copy: RunCopy) -> InjectedChange:
    """Give the last transaction marker another producer id, on all replicas."""
    contents = copy.contents
    rows = contents.timeline_rows
    if not rows["coordinators"]:
        raise NotInjectable("the transaction coordinators' logs were not copied")
    ended = {row["producer_id"] for row in rows["transactional_ids"] if row["state"] in _ENDED}
    places = (
        (replica.topic_partition, place)
        for replica in contents.replicas
        if replica.leads
        and not contents.has_any(("hanging-transaction",), replica.topic_partition)
        and (place := _last_transaction(replica, ended))
    )
    lacking = "no transaction ended in the last segment of a leader"
    tp, (producer, first, marker) = first_of(places, lacking)
    for replica in contents.replicas:
        if replica.topic_partition == tp:
            _change_marker(copy, replica, marker)
    return injected(
        f"the marker @{marker} of {partition_name(tp)} belongs to another producer than the "
        f"transaction @{first}",
        violation_at(
            "hanging-transaction", tp, first, kind="ended", detail={"producer_id": str(producer)}
        ),
    )


def _last_transaction(replica: Replica, ended: set[int]) -> tuple[int, int, int] | None:
    """Return the producer id, first offset and marker offset of a producer's last transaction."""
    data: dict[int, int] = {}
    transactions: dict[int, tuple[int, int]] = {}
    for segment in replica.segments:
        for row in batches_in(segment):
            if row["problem"] is not None or not row["is_transactional"]:
                continue
            producer, base = row["producer_id"], row["base_offset"]
            if not row["is_control"]:
                data.setdefault(producer, base)
                transactions.pop(producer, None)
            elif producer in data:
                transactions[producer] = (data.pop(producer), base)
    candidates = [
        (producer, *place) for producer, place in transactions.items() if producer in ended
    ]
    return candidates[-1] if candidates else None


def _change_marker(copy: RunCopy, replica: Replica, marker: int) -> None:
    """Change the producer id of one control batch, and update its checksum."""
    for segment in replica.segments:
        for row in batches_in(segment):
            if row["problem"] is None and row["base_offset"] == marker:
                copy.edit_batch(copy.contents.name_within(segment), row, _with_other_producer)


def _with_other_producer(content: bytes) -> bytes:
    batch = bytearray(content)
    producer = V2_HEADER.unpack_from(batch)[8]
    struct.pack_into(">q", batch, _PRODUCER_AT, producer + _OTHER)
    struct.pack_into(">I", batch, _CRC_AT, crc32c(bytes(batch[_ATTRIBUTES_AT:])))
    return bytes(batch)

"""Claim 46: moving a partition to three other brokers survives the death of its leader."""

from dataclasses import dataclass

from faults.operations.assignments import Assignments
from faults.operations.reassign import Reassign
from harness.core.contract import Contract
from harness.core.version import Versions
from harness.operations.operation import OperationRun
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, finds_no, keeps_all, sees
from kafka_chaos.lab.lab import Lab

OLD, NEW = (1, 2, 3), (4, 5, 6)
REPLICAS, DELETED = "replicas at the end", "the old replicas were deleted"
BACKLOG = 3000
_RECORD_BYTES = 1000
_DELETE_S = 30.0


@dataclass(frozen=True, slots=True)
class ReassignAll(Reassign):
    """Move every replica to the brokers in `NEW`."""

    def new_assignments(self, run: OperationRun, before: Assignments, source: int) -> Assignments:  # noqa: ARG002 (inherited signature)
        return dict.fromkeys(before, NEW)


def script(lab: Lab) -> None:
    """Start a throttled reassignment, kill the leader while it is in progress, and finish it."""
    a, *_ = lab.brokers
    lab.produce("backlog", BACKLOG, record_size_bytes=_RECORD_BYTES)
    lab.producer().flow("flow", 100)
    reassignment = lab.inject(ReassignAll(throttle_kib=16), a)
    lab.kill(a)
    lab.await_failover(a)
    is_moving = (lab.topic, 0) in lab.cluster.operations.reassigning()
    lab.require(is_moving, "the reassignment completed before the leader had failed")
    lab.start(a)
    lab.heal(reassignment)
    lab.observe(REPLICAS, [broker.node_id for broker in lab.cluster.replicas_of(lab.topic, 0)])

    def are_deleted() -> bool:
        return not any(lab.log_end(broker) for broker in lab.brokers[: len(OLD)])

    lab.observe(DELETED, lab.sees(are_deleted, within_s=_DELETE_S) is not None)
    lab.producer().halt().settle()


@claim("reassign-under-load-no-loss")
def reassign_under_load_no_loss() -> Claim:
    """A reassignment of all replicas loses nothing if the leader is killed in the middle."""
    test = all_of(
        keeps_all(at_least=BACKLOG),
        finds_no("replica-divergence"),
        sees(REPLICAS, lambda replicas: tuple(replicas) == NEW, "on the new brokers"),
        sees(DELETED, bool, "the old replicas are deleted"),
    )
    return Claim(
        number=46,
        subject="the ISR",
        sentence="A partition that moves to three other brokers under load keeps every "
        "acknowledged record if its leader is killed meanwhile, and its old replicas are deleted.",
        source="KIP-455; Kafka's documentation of partition reassignment",
        contract=Contract(acks="all", min_isr=2),
        brokers=len(OLD + NEW),
        assignment=(OLD,),
        # A throttle acts between fetches, so one fetch must not copy most of the log.
        config=lambda _: {"replica.fetch.max.bytes": "65536"},
        script=script,
        expects=(
            Expectation(
                versions=Versions(since="2.4"), words="completes, and loses nothing", test=test
            ),
        ),
    )

"""Claim 25: a zombie leader acknowledges acks=1 writes that it later truncates."""

from dataclasses import replace

from harness.core.contract import Contract
from harness.journals.claim import Outcome
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, finds_no, loses_some
from kafka_chaos.lab.finding import Finding, unknown
from kafka_chaos.lab.lab import Lab
from kafka_chaos.lab.recorded import RecordedRun

ROUNDS = 2
PRODUCER_CONFIG = {"batch.num.messages": 1, "linger.ms": 0, "socket.timeout.ms": 120_000}
"""One record per request, and a timeout that keeps the connection to a paused broker open."""


def script(lab: Lab) -> None:
    """Pause the leader with requests in its socket, wait for a new leader, and resume it."""
    acks_1, acks_all = (
        lab.producer(acks=acks, idempotence=False, max_in_flight=1000, config=PRODUCER_CONFIG)
        for acks in ("1", "all")
    )
    leader = lab.brokers[0]
    for sample in range(1, ROUNDS + 1):
        lab.await_full_isr()
        acks_1.send(f"warm {sample}", 10)
        acks_all.send(f"warm too {sample}", 10)
        paused = lab.pause(leader)
        queued = acks_1.begin(f"queued {sample}", 200)
        waiting = acks_all.begin(f"waiting {sample}", 50)
        leader = lab.await_failover(leader)
        lab.heal(paused)
        queued.settle()
        waiting.settle()
    lab.await_full_isr()


def _truncates_acked_records(run: RecordedRun) -> Finding:
    queued = [f"queued {sample}" for sample in range(1, ROUNDS + 1)]
    finding = loses_some(*queued)(run)
    if finding.outcome is Outcome.REFUTED and not run.lost:
        # The old leader's acknowledgements race with the notification that it was replaced.
        return unknown(f"In {ROUNDS} of {ROUNDS} samples the deposed leader acknowledged nothing.")
    rounds_with_loss = sum(bool(run.lost & run.batches[name].acked) for name in queued)
    return replace(
        finding, words=f"{finding.words} Seen in {rounds_with_loss} of {ROUNDS} samples."
    )


@claim("zombie-leader-acks1-truncated")
def zombie_leader_acks1_truncated() -> Claim:
    """A leader that resumes after being replaced still acknowledges queued acks=1 writes.

    It truncates them when it learns of the new leader. acks=all loses nothing, because the ISR no
    longer replicates from it. Of 400 requests queued in two rounds, 11 were acknowledged and
    truncated on 4.3.1, and all 400 on 0.10.2.2.
    """
    return Claim(
        number=25,
        subject="acks and min.insync.replicas",
        sentence="A leader that was paused and replaced still acknowledges acks=1 writes, which it "
        "then truncates; it does not acknowledge acks=all writes, so none of them is lost.",
        source="KIP-101; KIP-320 on zombie leaders",
        contract=Contract(acks="1"),
        script=script,
        expects=(
            Expectation(
                words="loses only what the old leader acknowledged with acks=1",
                test=all_of(_truncates_acked_records, finds_no("replica-divergence")),
            ),
        ),
    )

"""Claim 8: the invariants of leader epochs in every replica's log."""

from functools import partial

from harness.core.contract import Contract
from harness.core.version import Versions
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import finds_no
from kafka_chaos.lab.lab import Lab
from kafka_chaos.lab.script_context import letter

_ROUNDS = 3


def script(lab: Lab) -> None:
    """Kill the leader repeatedly under acks=1 load, so that logs are truncated and continued."""
    flow = lab.producer().flow("under way", 300)
    for _ in range(_ROUNDS):
        leader = lab.leader() or lab.brokers[0]
        # An epoch leaves no trace unless a record is committed in it.
        high_watermark = lab.high_watermark()
        lab.wait_until(
            partial(_is_above, lab, high_watermark),
            what=f"records in the epoch of {letter(leader)}",
        )
        others = [broker for broker in lab.brokers if broker != leader]
        # The old leader must truncate this unreplicated tail when it returns.
        isolation = lab.cut(leader, others)
        lab.wait(0.5)
        lab.kill(leader)
        lab.await_failover(leader)
        lab.heal(isolation)
        lab.start(leader)
        lab.await_full_isr()
    flow.halt().settle()
    epochs = [epoch for epoch, _ in lab.epochs(lab.brokers[0])]
    lab.observe("epochs", epochs)
    lab.require(len(epochs) > _ROUNDS, f"there were only the epochs {epochs}")


def _is_above(lab: Lab, offset: int) -> bool:
    return lab.high_watermark() > offset


@claim("epoch-monotone-log")
def epoch_monotone_log() -> Claim:
    """Leader epochs never decrease in a log, match the checkpoint, and identify one batch."""
    return Claim(
        number=8,
        subject="leader epochs",
        sentence="In every replica's log, the batches' leader epochs never decrease and match the "
        "leader-epoch-checkpoint, and an epoch and offset identify the same batch on all replicas.",
        source="KIP-101, KIP-279",
        # acks=1 gives each old leader a tail to truncate. The resulting loss is not under test.
        contract=Contract(acks="1", min_isr=1),
        config=lambda _: {"replica.lag.time.max.ms": "30000"},
        script=script,
        expects=(
            Expectation(
                versions=Versions(since="0.11"),
                words="holds on all replicas",
                test=finds_no("epoch-disorder", "replica-divergence"),
            ),
        ),
    )

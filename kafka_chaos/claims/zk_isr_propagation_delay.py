"""Claim 37: how long other brokers keep reporting an ISR that has changed."""

import time
from contextlib import closing

from harness.core.cluster import Broker
from harness.core.contract import Contract
from harness.core.version import Versions
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import sees
from kafka_chaos.lab.lab import Lab

DELAY = "seconds until a broker without a replica reported the new ISR"
ROUNDS = 2
_REQUEST_S = 3.0
_BATCHED_S, _PROMPT_S = 7.5, 2.0
_SLACK_S = 1.0


def script(lab: Lab) -> None:
    """Shrink and expand the ISR, and time each change from its source to a third broker."""
    a, b, c = lab.brokers
    lab.producer().flow("flow", 20)
    for _ in range(ROUNDS):
        isolation = lab.cut(a, [b])
        _time_change(lab, {a}, observer=c)
        lab.heal(isolation)
        _time_change(lab, {a, b}, observer=c)
    lab.producer().halt().settle()


def _time_change(lab: Lab, isr: set[Broker], *, observer: Broker) -> None:
    """The source is the partition's znode or, under KRaft, the leader's own metadata."""
    if lab.has_zookeeper:
        lab.await_isr(isr)
    else:
        _await_reported(lab, lab.brokers[0], isr)
    changed_at = time.monotonic()
    _await_reported(lab, observer, isr)
    lab.observe(DELAY, round(time.monotonic() - changed_at, 2))


def _await_reported(lab: Lab, broker: Broker, isr: set[Broker]) -> None:
    with closing(lab.cluster.metadata_of(broker, timeout_s=_REQUEST_S)) as metadata:

        def is_reported() -> bool:
            state = (metadata.partitions() or {}).get((lab.topic, 0))
            return state is not None and set(state.isr) == {member.node_id for member in isr}

        lab.wait_until(is_reported, what=f"broker {broker.node_id} to report the new ISR")


@claim("zk-isr-propagation-delay")
def zk_isr_propagation_delay() -> Claim:
    """Before 2.7, other brokers learn of an ISR change up to 7.5 s late; later, within 2 s.

    An old leader checks every 2.5 s, and notifies the controller once no ISR has changed for 5 s.
    The delay of up to 60 s under a flapping ISR is not tested.
    """
    return Claim(
        number=37,
        subject="the ISR",
        sentence="Before 2.7, a leader writes an ISR change to ZooKeeper at once, but other "
        "brokers report it up to 7.5 s later; with AlterIsr or KRaft they report it within 2 s.",
        source="kafka.server.ReplicaManager.maybePropagateIsrChanges; KIP-497",
        contract=Contract(acks="1", min_isr=1, replication_factor=2),
        assignment=((1, 2),),
        config=lambda _: {"replica.lag.time.max.ms": "4000"},
        script=script,
        expects=(
            Expectation(
                versions=Versions(before="2.7"),
                words="reported up to 7.5 s later",
                test=sees(DELAY, lambda s: s <= _BATCHED_S + _SLACK_S, "within 7.5 s"),
            ),
            Expectation(
                words="reported within 2 s",
                test=sees(DELAY, lambda s: s <= _PROMPT_S, "within 2 s"),
            ),
        ),
    )

"""Claim 58: a delayed EndTxn request ends the producer's next transaction.

Under transaction version 2 each transaction has its own epoch, so the coordinator rejects the late
request. That needs a 4.x cluster and a Java 4.x client.
"""

from faults.request_hold import RequestHold
from harness.core.contract import Contract
from harness.core.version import Versions
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, finds, refuses
from kafka_chaos.lab.lab import Lab
from kafka_chaos.lab.transactions import TIMEOUT_S, LabTransactor, reads_aborted, reads_committed


def script(lab: Lab) -> None:
    """Deliver a late commit during a transaction of librdkafka and, since 4.0, of Java."""
    transactors = {"librdkafka": lab.transactor("librdkafka")}
    if lab.since("4.0"):
        transactors["Java"] = lab.transactor("java", client=f"java:{lab.kafka}")
    for client, transactor in transactors.items():
        abort_after_late_commit(lab, transactor, client)


def abort_after_late_commit(lab: Lab, transactor: LabTransactor, client: str) -> None:
    transactor.send(4)
    hold = lab.inject(RequestHold("EndTxn", ms=int(TIMEOUT_S * 1000), limit=1), *lab.brokers)
    transactor.commit(f"committed by {client}")
    transactor.send(4)
    (evidence,) = lab.heal(hold)
    lab.require(evidence.details.get("answered_late"), "no broker responded to the late EndTxn")
    transactor.abort(f"aborted by {client}")


@claim("kafka17754-delayed-endtxn")
def kafka17754_delayed_endtxn() -> Claim:
    """A late commit makes aborted records visible, unless each transaction has its own epoch."""
    librdkafka = (reads_aborted("aborted by librdkafka"), finds("G1a"))
    java = (refuses("aborted by Java"), reads_committed("committed by Java"))
    return Claim(
        number=58,
        subject="transactions",
        sentence="An EndTxn request that arrives after its retry commits the producer's next "
        "transaction, unless both the cluster and the client use transaction version 2.",
        source="KAFKA-17754; KIP-890, part 2",
        contract=Contract(acks="all", min_isr=2),
        assignment=((1, 2, 3), (2, 3, 1)),
        isolation="read_committed",
        script=script,
        expects=(
            Expectation(
                versions=Versions(since="0.11", before="4.0"),
                words="commits aborted records",
                test=all_of(*librdkafka),
            ),
            Expectation(
                versions=Versions(since="4.0"),
                words="commits aborted records with librdkafka, but not with Java",
                test=all_of(*librdkafka, *java),
            ),
        ),
    )

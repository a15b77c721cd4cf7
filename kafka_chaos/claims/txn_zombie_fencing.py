"""Claim 57: a second producer with the same transactional id fences the first."""

from harness.core.contract import Contract
from harness.core.version import Versions
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, finds_no, refuses
from kafka_chaos.lab.lab import Lab
from kafka_chaos.lab.transactions import reads_committed
from verifiers.checks.anomalies.client_gave_up import FENCED


def script(lab: Lab) -> None:
    """Take over the id between the first producer's sends and its commit."""
    transactor = lab.transactor("shared")
    transactor.send(4).commit("before")
    zombie = transactor.send(4).take_over("zombie")
    lab.require(not zombie.unknown, "the outcome of the zombie's transaction is unknown")
    transactor.send(4).commit("successor")


@claim("txn-zombie-fencing")
def txn_zombie_fencing() -> Claim:
    """A fenced producer commits nothing, and its successor works."""
    tests = (
        refuses("zombie", *FENCED),
        reads_committed("before", "successor"),
        finds_no("zombie-commit", "hanging-transaction"),
    )
    return Claim(
        number=57,
        subject="transactions",
        sentence="Once a second producer has taken a transactional id, the first one is fenced: "
        "its commit fails, and no record of its open transaction is committed.",
        source="KIP-98, fencing of zombies",
        contract=Contract(acks="all", min_isr=2),
        assignment=((1, 2, 3), (2, 3, 1)),
        isolation="read_committed",
        script=script,
        expects=(
            Expectation(
                versions=Versions(since="0.11"), words="fences the zombie", test=all_of(*tests)
            ),
        ),
    )

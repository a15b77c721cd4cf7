"""Claim 7: a leader records its epoch when it is elected, before it appends anything."""

from typing import Any

from harness.core.contract import Contract
from harness.core.version import Versions
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import sees
from kafka_chaos.lab.lab import Lab


def script(lab: Lab) -> None:
    """Move leadership from A to B and back, without writing in between."""
    a, b = lab.brokers[:2]
    lab.produce("written", 10)
    lab.kill(a)
    lab.await_leader(b)
    lab.start(a)
    lab.await_isr({a, b})
    lab.kill(b)
    lab.await_leader(a)
    lab.start(b)
    lab.await_isr({a, b})
    # The leader writes the checkpoint shortly after its election.
    lab.sees(lambda: _is_recorded(_epochs(lab)), within_s=3.0)
    lab.observe("epochs", _epochs(lab))


def _epochs(lab: Lab) -> dict[str, Any]:
    leader = lab.brokers[0]
    return {"entries": lab.epochs(leader), "log_end": lab.log_end(leader)}


def _is_recorded(fact: Any) -> bool:  # noqa: ANN401 (a JSON value)
    """Return whether an epoch without records begins at the log end."""
    return any(start == fact["log_end"] for _, start in fact["entries"])


@claim("kafka7415-epoch-on-election")
def kafka7415_epoch_on_election() -> Claim:
    """Since 2.0.1 a new leader records its epoch and log end at election, before any append."""
    return Claim(
        number=7,
        subject="leader epochs",
        sentence="A new leader records its epoch and the end of its log when it is elected, even "
        "if nothing is ever written in that epoch; up to 2.0.0 the entry appeared with the "
        "first append.",
        source="KAFKA-7415, commit f2dd6aa2698",
        contract=Contract(acks="all", min_isr=1, replication_factor=2),
        assignment=((1, 2),),
        brokers=2,
        script=script,
        expects=(
            Expectation(
                versions=Versions(since="2.0.1"),
                words="records the idle epoch",
                test=sees("epochs", _is_recorded, "an epoch begins where the log ends"),
            ),
            Expectation(
                versions=Versions(since="0.11", before="2.0.1"),
                words="does not record it",
                test=sees("epochs", lambda fact: not _is_recorded(fact), "no epoch begins there"),
            ),
        ),
    )

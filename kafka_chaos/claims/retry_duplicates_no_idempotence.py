"""Claim 50: without idempotence, a retry duplicates records."""

from faults.client_link import ClientLink
from harness.core.contract import Contract
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, keeps_all, repeats
from kafka_chaos.lab.lab import Lab

SHORT_TIMEOUTS = {"request.timeout.ms": 2000, "socket.timeout.ms": 3000}
"""The leader waits two seconds for its followers; the client waits one second longer."""


def script(lab: Lab) -> None:
    """Make a write time out after it is appended; then drop the leader's responses."""
    a, b, c = lab.brokers
    producer = lab.producer(config=SHORT_TIMEOUTS)
    producer.send("shared", 10)
    isolation = lab.cut(a, (b, c))
    late = producer.begin("late", 100)
    # Longer than the request timeout, so that the request is retried at least once.
    lab.wait(3.5)
    lab.require(not late.is_settled, "the records were acknowledged though no follower had them")
    lab.require(lab.isr() == {a, b, c}, "a follower left the ISR too early")
    lab.heal(isolation)
    late.settle()
    producer.flow("unheard", 50)
    dropped_responses = lab.inject(ClientLink(direction="to_client"), a)
    # Longer than the socket timeout, so that the client closes the connection.
    lab.wait(4.5)
    lab.heal(dropped_responses)
    producer.halt().settle()


@claim("retry-duplicates-no-idempotence")
def retry_duplicates_no_idempotence() -> Claim:
    """Without idempotence, retrying after a late or lost acknowledgement duplicates records.

    First the followers are disconnected but in the ISR, so the leader appends and then responds
    with REQUEST_TIMED_OUT. Then replication works, but responses to the client are dropped.
    """
    return Claim(
        number=50,
        subject="idempotence and order",
        sentence="Without idempotence a producer that retries after a lost acknowledgement writes "
        "its records again; none is lost.",
        source="KIP-98",
        contract=Contract(idempotence=False, retries=5),
        config=lambda _: {"replica.lag.time.max.ms": "60000"},
        script=script,
        expects=(
            Expectation(
                words="duplicates the records", test=all_of(repeats("late", "unheard"), keeps_all())
            ),
        ),
    )

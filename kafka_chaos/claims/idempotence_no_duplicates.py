"""Claim 51: idempotence writes a record once."""

from faults.client_link import ClientLink
from harness.core.contract import Contract
from harness.core.version import Versions
from kafka_chaos.lab.claim import Claim, Expectation, claim
from kafka_chaos.lab.expectations import all_of, keeps_all, keeps_order, repeats_only
from kafka_chaos.lab.lab import Lab

SHORT_TIMEOUTS = {"request.timeout.ms": 2000, "socket.timeout.ms": 3000, "batch.num.messages": 10}
"""100 records make ten requests, each retried after two or three seconds without a response."""

IDEMPOTENT_BATCHES = ("idempotent", "idempotent, unheard", "killed")


def script(lab: Lab) -> None:
    """Force an idempotent and a non-idempotent producer to retry, then kill the leader."""
    a, b, c = lab.brokers
    # Before 1.0 brokers remember one batch of each producer only (KAFKA-5494).
    in_flight = 5 if lab.since("1.0") else 1
    plain = lab.producer(idempotence=False, retries=100, config=SHORT_TIMEOUTS)
    idempotent = lab.producer(idempotence=True, max_in_flight=in_flight, config=SHORT_TIMEOUTS)
    plain.send("shared", 10)
    idempotent.send("shared too", 10)
    isolation = lab.cut(a, (b, c))
    plain_batch, idempotent_batch = plain.begin("plain", 100), idempotent.begin("idempotent", 100)
    # Longer than the request timeout, so that the request is retried at least once.
    lab.wait(3.5)
    lab.require(
        not idempotent_batch.is_settled, "the records were acknowledged though no follower had them"
    )
    lab.require(lab.isr() == {a, b, c}, "a follower left the ISR too early")
    lab.heal(isolation)
    plain_batch.settle()
    idempotent_batch.settle()
    plain.flow("plain, unheard", 50)
    idempotent.flow("idempotent, unheard", 50)
    dropped_responses = lab.inject(ClientLink(direction="to_client"), a)
    # Longer than the socket timeout, so that the client closes the connection.
    lab.wait(4.5)
    lab.heal(dropped_responses)
    for producer in (plain, idempotent):
        producer.halt().settle()
    idempotent.flow("killed", 500)
    lab.wait(1.0)
    lab.kill(a)
    lab.await_failover(a)
    lab.wait(1.0)
    rest = idempotent.halt()
    lab.start(a)
    rest.settle()


@claim("idempotence-no-duplicates")
def idempotence_no_duplicates() -> Claim:
    """The same faults duplicate a plain producer's records, but none of an idempotent one's."""
    return Claim(
        number=51,
        subject="idempotence and order",
        sentence="An idempotent producer writes each record once and in order, despite retries and "
        "the failure of the leader.",
        source="KIP-98; KAFKA-5494",
        contract=Contract(),
        config=lambda _: {"replica.lag.time.max.ms": "60000"},
        script=script,
        expects=(
            Expectation(
                versions=Versions(since="0.11"),
                words="duplicates only the non-idempotent producer's records",
                test=all_of(
                    repeats_only("plain", "plain, unheard", never=IDEMPOTENT_BATCHES),
                    keeps_order(*IDEMPOTENT_BATCHES),
                    keeps_all(),
                ),
            ),
        ),
    )

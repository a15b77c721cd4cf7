"""The case in which the inputs come from a transactional producer."""

from faults.app_input_transactions import AppInputTransactions
from harness.core.app.advice import Advice
from harness.core.app.case import CASES, Case
from harness.core.app.model import FEED

CASES.register("transactional-input")(
    Case(
        name="transactional-input",
        what="inputs came in small committed transactions",
        fault=AppInputTransactions(),
        family="gaps",
        position=22,
        needs_members=True,
        inapplicable=lambda spec, _: (
            "the program reads no input topic" if spec.input == FEED else ""
        ),
        by_service=lambda fault, app: {"": fault} if app.can_transact else {},
        is_limit_of_run=True,
        without_service="transactions need Kafka 0.11 or a service that has them, and a "
        "transaction.state.log.replication.factor of at most the number of brokers",
        advice=tuple(
            Advice(
                anomaly=anomaly,
                source="KafkaConsumer's Javadoc, Reading Transactional Messages",
                cause="The program or its framework expects consecutive offsets, but the marker of "
                "each transaction has an offset too.",
                fix="Track the offsets that were received, and never wait for the previous one "
                "plus 1.",
                by_library={
                    "Java": "Track the offsets that were received, and never wait for the previous "
                    "one plus 1. With asyncAcks, Spring Kafka 3.3.12 hangs, and 4.0.8 does not.",
                },
            )
            for anomaly in ("app-stuck", "app-missing", "app-duplicate")
        ),
    )
)

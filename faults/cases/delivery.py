"""The case in which the program's producer gives up on its writes."""

from faults.app_write_error import AppWriteError
from faults.cases.kafka import NOT_ATOMIC, without_responses
from harness.core.app.advice import SEMANTICS, Advice
from harness.core.app.case import CASES, Case
from harness.core.app.model import Application

_LONGEST_S = 300.0
"""librdkafka's message.timeout.ms. It also applies to a library that is not known."""
_TIMEOUTS_S = {
    "apache-kafka-java": 120.0,
    "kafka-python": 120.0,
    "aiokafka": 40.0,
    # These limit the number of their retries instead, which take less than this.
    "kafkajs": 30.0,
    "kafka-go": 30.0,
    "sarama": 30.0,
}
"""For how long a producer retries by default, by the start of the name that its library reports."""
_MARGIN_S = 15.0
"""For a program that batches its writes, and to commit after the timeout."""


def _outage_s(app: Application) -> float:
    timeouts_s = (
        next((each for name, each in _TIMEOUTS_S.items() if library.startswith(name)), _LONGEST_S)
        for library in app.traffic().profile.libraries
    )
    return app.spec.outage_s or max(timeouts_s, default=_LONGEST_S) + _MARGIN_S


CASES.register("delivery-timeout")(
    Case(
        name="delivery-timeout",
        what="writes failed for longer than a producer retries them",
        fault=AppWriteError("unavailable"),
        hold_s=_LONGEST_S + _MARGIN_S,
        outage_s=_outage_s,
        family="write error",
        position=40,
        api="Produce",
        inapplicable=without_responses,
        is_on_request=True,
        need="no-replay",
        advice=(
            Advice(
                anomaly="app-missing",
                source=SEMANTICS,
                cause="The producer gave up on a send, and the program continued past its input.",
                fix="Treat a send that has timed out as failed: repeat it, or stop without "
                "committing. The library does not retry it again, even if the error is retriable.",
            ),
            Advice(
                anomaly="app-stuck",
                source=SEMANTICS,
                cause="After a send had timed out, the program neither repeated it nor exited.",
                fix="Repeat the send, or exit so that a supervisor restarts the process.",
            ),
            NOT_ATOMIC,
        ),
    )
)

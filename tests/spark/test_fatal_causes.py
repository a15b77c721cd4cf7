"""The cause of a fatal error in a history that an earlier release recorded."""

from tests.spark.conftest import to_history
from tests.spark.ops import event
from verifiers.facts.history.fatal_errors import fatals

REFUSED = "_FATAL: Unable to produce message: Local: Fatal error"
CAUSE = "OUT_OF_ORDER_SEQUENCE_NUMBER: ProduceRequest failed due to sequence desynchronization"


def test_only_an_error_before_the_replacement_is_the_cause(spark):
    replaced = f"new producer after: {REFUSED}"
    details = {1: ["_TRANSPORT: Disconnected", CAUSE, replaced], 2: [replaced, CAUSE], 3: []}
    ops = [event(process, "fatal", detail=REFUSED) for process in details]
    ops += [
        event(process, "error", detail=text) for process in details for text in details[process]
    ]
    history = to_history(spark, ops)

    rows = fatals(history.events, history.txns).collect()

    assert {row["process"]: row["error"] for row in rows} == {
        1: "OUT_OF_ORDER_SEQUENCE_NUMBER",
        2: "_FATAL",
        3: "_FATAL",
    }

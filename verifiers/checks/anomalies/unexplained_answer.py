"""Error responses that no fault explains."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.facts.history.error_responses import SERVER, SERVER_AT_REST, TIMESTAMP, is_within


@checker(
    "unexplained-answer",
    severity=Severity.DELAYED,
    one="error response is not explained by any fault",
    many="error responses are not explained by any fault",
    skip_if_empty=("error_responses",),
)
def unexplained_answer(error_responses: DataFrame, error_windows: DataFrame) -> DataFrame:
    """Find errors that clients received and that no fault of the run explains.

    Only errors in `error_responses.FAMILIES` count. Others, such as timeouts and missing leaders,
    are normal during faults. librdkafka retries many errors and only reports the last one. An
    error that `error_sweep` returned to that client in the previous 30 s does not count.

    `to` is the failed operation (send, txn or event), and `words` is the client's message. The kind
    is the error family. UNKNOWN_SERVER_ERROR is `server` during a fault, otherwise
    `server-at-rest`. INVALID_TIMESTAMP without a shifted clock is `settings`.

    Source: the error codes of the Kafka protocol.
    """
    was_returned = F.exists(
        "returned",
        lambda each: (
            (each["error"] == F.col("error"))
            & F.col("time_ns").between(each["from_ns"], each["to_ns"])
        ),
    )
    errors = error_responses.join(F.broadcast(error_windows), ["process", "family"])
    errors = errors.where(~F.coalesce(was_returned, F.lit(False)))
    explained = is_within(F.col("time_ns"), F.col("begins_ns"), F.col("ends_ns"))
    classified = errors.withColumn("explained", explained).withColumn(
        "kind",
        F.when(F.col("family") == TIMESTAMP, "settings")
        .when(F.col("family") != SERVER, F.col("family"))
        .when(F.col("explained"), SERVER)
        .otherwise(SERVER_AT_REST),
    )
    unexplained = classified.where(~F.col("explained") | (F.col("family") == SERVER))
    return offences(unexplained, detail=columns("error", "to", "words"))

"""The `detail` columns and spans that several checkers share."""

from pyspark.sql import Column
from pyspark.sql import functions as F

from verifiers.facts.causes.matching import written
from verifiers.facts.history.recorded import producer_of, sequence_of
from verifiers.oracle.reasons import CLIENT_S


def send_details() -> dict[str, Column]:
    """Return the details of a `suspect_records` row: its send and its last read."""
    return {
        "producer": F.coalesce(F.col("process"), producer_of(F.col("value"))),
        "sequence": sequence_of(F.col("value")),
        "last_read_offset": F.coalesce("final_last", "poll_last"),
        **columns("invoke_ns", "complete_ns", acked_offset="offset", polled="polls"),
        **columns(last_reader="reader", last_read_ns="polled_ns"),
    }


def read_details() -> dict[str, Column]:
    """Return `send_details` plus the outcome of the send."""
    return send_details() | columns(
        send_type="type", finally_read="finals", sent_partition="partition"
    )


def pair_details() -> dict[str, Column]:
    """Return the details of a `reordered_sends` row: both sends and their offsets."""
    return {
        "after_sequence": sequence_of(F.col("prev_value")),
        **columns(producer="process", sequence="op"),
        **columns(after_value="prev_value", after_offset="prev_position"),
    }


def pair_span() -> Column:
    """Return the span of a `reordered_sends` row, whose sends were in flight together."""
    now_ns, client_ns = F.col("complete_ns"), round(CLIENT_S * 1e9)
    return written(now_ns - client_ns, now_ns + client_ns)


def input_span(until_ns: Column | None = None, *, since_ns: Column | None = None) -> Column:
    """Return the span of a program's input: from its send until the program was done with it.

    No event after the final read, at `read_ns`, explains a violation.
    """
    since = "invoke_ns" if since_ns is None else since_ns
    until = F.col("read_ns") if until_ns is None else F.coalesce(until_ns, "read_ns")
    return written(since, until).withField("seen_ns", F.col("read_ns"))


def difference_details() -> dict[str, Column]:
    """Return the details of a `replica_differences` row: the two replicas and what each holds."""
    return columns(
        *("broker", "other_broker", "epoch", "other_epoch", "holds", "other_holds"),
        last_offset="last",
    )


def columns(*names: str, **renamed: str) -> dict[str, Column]:
    """Return columns by name. A keyword argument renames its column."""
    return {name: F.col(name) for name in names} | {
        name: F.col(column) for name, column in renamed.items()
    }

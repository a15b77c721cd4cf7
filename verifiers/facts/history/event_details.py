"""Decodes the text in a client event's `detail` into typed columns.

See docs/reference/run-folder.md.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from pyspark.sql import DataFrame
from pyspark.sql.types import BooleanType, DataType, DoubleType, IntegerType, LongType, StringType

from harness.core.kafka import share

GROUP_EVENTS = ("subscribe", "assign", "audit")
"""The events in which a client names its group. An audit only fetches committed offsets."""

_ERROR_NAME = r"(?:^|: |code=)(_?[A-Z][A-Z0-9_]+)[:,]"
_ERRORS = ("error", "fatal", "fenced", "instance-fenced")


@dataclass(frozen=True, slots=True)
class DetailColumn:
    """A column that `sql` computes for these `events`. It is null for others, or if malformed."""

    type: DataType
    events: tuple[str, ...]
    sql: str
    meaning: str


DETAIL_COLUMNS: Mapping[str, DetailColumn] = {
    "group": DetailColumn(
        StringType(),
        GROUP_EVENTS,
        "get(split(detail, ' ', 2), 1)",
        "The group for which the client processes records or commits offsets",
    ),
    "commit_mode": DetailColumn(
        StringType(),
        GROUP_EVENTS,
        "if(contains(detail, ' '), substring_index(detail, ' ', 1), null)",
        "When that client commits",
    ),
    "requested_ns": DetailColumn(
        LongType(),
        ("committed", "offset-fetch", share.FETCHED),
        "detail",
        "A time before the request was sent",
    ),
    "change": DetailColumn(
        StringType(), ("rebalance",), "detail", "`assigned`, `revoked` or `lost`"
    ),
    "init_s": DetailColumn(
        DoubleType(), ("init",), "detail", "The duration of InitProducerId; null without a response"
    ),
    "delivery_count": DetailColumn(
        IntegerType(), (share.ACQUIRED,), "detail", "1 for a first delivery"
    ),
    "ack": DetailColumn(
        StringType(), (share.ACKNOWLEDGE,), "detail", "`accept`, `release` or `reject`"
    ),
    "ack_result": DetailColumn(StringType(), (share.ACKNOWLEDGED,), "detail", "`ok`, or an error"),
    "error": DetailColumn(
        StringType(),
        _ERRORS,
        f"if(detail rlike '^[A-Z0-9_]+$', detail, regexp_extract(detail, '{_ERROR_NAME}', 1))",
        "The name in `confluent_kafka.KafkaError`; empty if the message has none",
    ),
    # The names of a client's own errors, such as _TIMED_OUT, begin with an underscore.
    "is_unanswered_commit": DetailColumn(
        BooleanType(),
        ("error",),
        "startswith(detail, 'commit: _')",
        "An offset commit failed without a response from the broker",
    ),
    "is_interrupted_login": DetailColumn(
        BooleanType(),
        ("error",),
        "detail rlike '_AUTHENTICATION: .* failed: Local: (?:Broker transport failure|Timed out)'",
        "librdkafka reported a disconnect as `_AUTHENTICATION`, although no broker responded",
    ),
    "is_replacement": DetailColumn(
        BooleanType(),
        ("error",),
        "startswith(detail, 'new producer after')",
        "The client replaced its producer",
    ),
    "lacks_cause": DetailColumn(
        BooleanType(),
        ("fatal",),
        "startswith(detail, '_FATAL: Unable to produce')",
        "It has only librdkafka's placeholder for a fatal error",
    ),
    "may_be_fatal": DetailColumn(
        BooleanType(),
        ("error",),
        "detail rlike '^(?:[A-Z][A-Z_]+|_GAPLESS_GUARANTEE|_INCONSISTENT): '",
        "It can be the cause behind that placeholder",
    ),
}


def decoded(events: DataFrame, *names: str) -> DataFrame:
    """Add these DETAIL_COLUMNS to events. Taking only the needed ones keeps query plans short."""
    return events.selectExpr("*", *(_sql(name) for name in names if name not in events.columns))


def client_events(events: DataFrame) -> DataFrame:
    return decoded(events, *DETAIL_COLUMNS)


def _sql(name: str) -> str:
    column = DETAIL_COLUMNS[name]
    events = ", ".join(map(repr, column.events))
    value = f"try_cast({column.sql} as {column.type.simpleString()})"
    return f"if(f in ({events}), {value}, null) as `{name}`"

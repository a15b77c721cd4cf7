"""The columns of histories, and of the anomalies that checkers report."""

from pyspark.sql.pandas.types import from_arrow_schema
from pyspark.sql.types import ArrayType, MapType, StructType

from harness.history.seal import SCHEMAS
from verifiers.spark.columns import BOOL, INT, LONG, TEXT, declared, struct

HISTORY_SCHEMAS: dict[str, StructType] = {
    dataset: from_arrow_schema(schema) for dataset, schema in SCHEMAS.items()
}
"""The datasets of a sealed history, by folder name (`harness.history.format`).

send   one row per completed send; `op` is its sequence number
poll   one row per record that a consumer received, in that order
final  one row per record of the final read, with the columns of poll
txn    one row per transaction; `txn` is its number within the process
event  one row per other client event
output one row per record that a user's application wrote, each time it was read
"""

SEND_SCHEMA, POLL_SCHEMA = HISTORY_SCHEMAS["send"], HISTORY_SCHEMAS["poll"]
# Sealing always writes this time, but the format lets other tools omit it.
SEND_SCHEMA["complete_ns"].nullable = True

OPTIONAL_COLUMNS = frozenset({"txn"})
"""Columns of `send`, `poll` and `final` that older folders lack; they count as null there."""

ABORTED_READS_SCHEMA = struct(
    topic=TEXT,
    partition=INT,
    offset=LONG,
    value=LONG,
    process=INT,
    time_ns=LONG,
    sent_by=INT,
    txn=LONG,
    complete_ns=LONG,
)
"""Records of aborted transactions that read_uncommitted consumers received."""

ENDS_SCHEMA = declared(topic=TEXT, partition=INT, low=LONG, reached=LONG, complete=BOOL)
"""The final read covered offsets `low` up to `reached`. Partition -1 stands for the whole topic."""

ANOMALY_SCHEMA = struct(
    topic=TEXT, partition=INT, offset=LONG, value=LONG, process=INT, time_ns=LONG, kind=TEXT
).add("detail", MapType(TEXT, TEXT), nullable=False)
"""The output of a checker: one row per violation.

`partition` may be null, `process` is the client, and `time_ns` is on the monotonic clock. `kind`
refines the anomaly for the oracle. `detail` holds further facts for the reader.
"""

_KEYS = ArrayType(TEXT, containsNull=False)

OPS_SCHEMA = declared(
    "invoke_ns",
    "complete_ns",
    "keys",
    "rebalanced",
    "error",
    run=INT,
    op=LONG,
    invoked=LONG,
    process=LONG,
    type=TEXT,
    f=TEXT,
    invoke_ns=LONG,
    complete_ns=LONG,
    keys=_KEYS,
    rebalanced=_KEYS,
    error=TEXT,
)

MOPS_SCHEMA = declared(
    "offset",
    run=INT,
    op=LONG,
    process=LONG,
    type=TEXT,
    f=TEXT,
    mop=INT,
    position=INT,
    kind=TEXT,
    key=TEXT,
    offset=LONG,
    value=LONG,
    invoked=LONG,
)
"""The frames `ops` and `mops` of op histories."""

"""Spark schemas of parsed op histories and of their anomalies."""

from pyspark.sql.types import StructField, StructType

from verifiers.run_folder.schema import MOPS_SCHEMA, OPS_SCHEMA
from verifiers.spark.columns import BYTE, INT, LONG, TEXT, declared

PARSED_SCHEMA = StructType(
    [
        *declared("line", row=BYTE, run=INT, split=INT, line=INT).fields,
        *(
            StructField(field.name, field.dataType, nullable=True)
            for field in [*OPS_SCHEMA.fields[1:], *MOPS_SCHEMA.fields[5:-1]]
        ),
    ]
)
"""Parser output for one split of a file.

`row` is the row kind, and each kind fills only its own columns. `line` is 0-based within the split.
"""

OP, MOP, BEGIN, ORPHAN, OPEN, OPEN_MOP, PROBLEM, COUNT, SPLIT, LAG, FILE = range(11)
"""Row kinds of PARSED_SCHEMA.

OP, MOP
    An op and one of its values. The op completed, or is still open at the end of the file.
BEGIN
    An invocation that is the first event of its process in a split (not in the first split).
ORPHAN
    A completion that is the first event of its process in a split. Its values are MOP rows.
OPEN, OPEN_MOP
    An invocation still open at the end of a split other than the last, and a value it sends.
PROBLEM
    An event that cannot be paired across splits; `error` says why.
COUNT
    For a file with several splits, `value` counts the ops that never complete (`kind` open) or the
        values that they may have sent (`kind` pending).
SPLIT
    One per split. `error` holds `Parser.summary` as JSON, plus `FileSummary.suspects`.
LAG
    For a file with one split, the worst lag of a `process` and `key` (lags.py). `value` is the lag
        in ns; `invoke_ns` and `op` identify the poll.
FILE
    A Parquet file written by a task: `kind` is ops or mops and `error` is the file name. `run` is
        -1 because a task handles several histories.
"""

NAMED_ANOMALY_SCHEMA = declared(
    "key",
    "value",
    "op",
    "kind",
    anomaly=TEXT,
    run=INT,
    key=TEXT,
    value=LONG,
    op=LONG,
    kind=TEXT,
    detail=TEXT,
)
"""One row per violation.

`key` and `value` identify the record and `op` the completion that shows the violation; each may be
null. `kind` is the subtype that the oracle distinguishes, if any. `detail` is a JSON object.
"""

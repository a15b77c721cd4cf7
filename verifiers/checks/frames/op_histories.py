"""Op histories."""

from pyspark.sql.types import MapType

from verifiers.checks.frame import Input, declare
from verifiers.checks.polling import JUMPS_SCHEMA
from verifiers.run_folder.schema import MOPS_SCHEMA, OPS_SCHEMA
from verifiers.spark.columns import LONG, TEXT, struct

STEPS_SCHEMA = struct(
    JUMPS_SCHEMA,
    position=LONG,
    prev_position=LONG,
    complete_ns=LONG,
    facts=MapType(TEXT, TEXT),
    step=TEXT,
    type=TEXT,
    delta=LONG,
    prev_unsettled_ns=LONG,
)
"""Two consecutive polls or sends, with the columns of `poll_jumps` and `reordered_sends`."""

declare(
    "ops",
    "One row per op. `run` is the position of its file among those verified together. `op` is the "
    "index of the completion and `invoked` that of the invocation. An op that never completed has "
    "type `info`, `op` equal to `invoked` and a null `complete_ns`. `keys` is set for assign and "
    "subscribe; `rebalanced` holds the keys in the op's rebalance-log.",
    OPS_SCHEMA,
    inputs=Input.OP_HISTORY,
)
declare(
    "mops",
    "One row per value that an op sent or polled. `mop` is the index of the micro-op, `position` "
    "orders the values across the op, and `kind` is `send` or `poll`. An op that never completed "
    "contributes the sends of its invocation, without offsets.",
    MOPS_SCHEMA,
    inputs=Input.OP_HISTORY,
)
declare(
    "interleaved_sends",
    "One row per pair of consecutive sends of an op with another op's values between them.",
    STEPS_SCHEMA,
    inputs=Input.OP_HISTORY,
    is_screened=True,
)

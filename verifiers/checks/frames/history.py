"""The clients' histories."""

from typing import Any

from pyspark.sql.types import ArrayType, StructType

from verifiers.checks import absences
from verifiers.checks.frame import Input, declare
from verifiers.checks.polling import JUMPS_SCHEMA
from verifiers.facts.cycles.transactions import TXN_CYCLES_SCHEMA
from verifiers.facts.history import order, records, transactions
from verifiers.facts.history.error_responses import answers
from verifiers.facts.history.event_details import DETAIL_COLUMNS, client_events
from verifiers.facts.history.fatal_errors import fatals
from verifiers.facts.history.losses import losses
from verifiers.facts.replicas.locations import LOCATION_SCHEMA
from verifiers.facts.scanning import offsets
from verifiers.run_folder.schema import ABORTED_READS_SCHEMA, HISTORY_SCHEMAS
from verifiers.spark.columns import BOOL, DOUBLE, INT, LONG, TEXT, struct

_RECORDS = struct(
    topic=TEXT,
    value=LONG,
    sends=LONG,
    process=INT,
    partition=INT,
    offset=LONG,
    invoke_ns=LONG,
    complete_ns=LONG,
    polls=LONG,
    poll_first=LONG,
    poll_last=LONG,
    poll_partition=INT,
    polled_ns=LONG,
    reader=INT,
    finals=LONG,
    final_first=LONG,
    final_last=LONG,
    final_partition=INT,
    first=LONG,
    last=LONG,
    final_partition_high=INT,
    searched=BOOL,
    deleted=BOOL,
    unsought=BOOL,
    reused_ns=LONG,
    type=TEXT,
    partitions=INT,
)
_TXN_SENDS = struct(
    process=INT,
    txn=LONG,
    topic=TEXT,
    partition=INT,
    offset=LONG,
    value=LONG,
    type=TEXT,
    invoke_ns=LONG,
    complete_ns=LONG,
    found=BOOL,
    searched=BOOL,
    untraced=BOOL,
)
_SCREENED: dict[str, Any] = {"inputs": Input.ANY, "is_screened": True}


def _declare(name: str, meaning: str, columns: StructType, **fields: Any) -> None:  # noqa: ANN401 (the fields of Frame)
    """Declare a frame that `shared_frames.build` builds."""
    declare(name, meaning, columns, build=lambda sources: sources.history.get(name), **fields)


_declare(
    "sends",
    "One row per send. `type` is `ok`, `fail` or `info`, and `op` is its sequence number.",
    HISTORY_SCHEMAS["send"],
)
_declare(
    "polls",
    "One row per record that a consumer received. It omits `read_uncommitted` reads of "
    "transactions that did not commit.",
    HISTORY_SCHEMAS["poll"],
)
_declare("final", "One row per record of the final read.", HISTORY_SCHEMAS["final"])
_declare(
    "txns",
    "One row per transaction. `txn` is its number within the process. In an op history, every op "
    "is one.",
    HISTORY_SCHEMAS["txn"],
    inputs=Input.ANY,
    why_empty=absences.of_txns,
)
_declare("events", "One row per other client event, as recorded.", HISTORY_SCHEMAS["event"])
declare(
    "client_events",
    "The rows of `events`, with `detail` decoded into typed columns. Each is null except for the "
    "values of `f` in parentheses.\n"
    + "".join(
        f"\n- `{name}` ({', '.join(column.events)}): {column.meaning}."
        for name, column in DETAIL_COLUMNS.items()
    ),
    struct(HISTORY_SCHEMAS["event"], **{name: each.type for name, each in DETAIL_COLUMNS.items()}),
    derive=client_events,
)
_declare(
    "suspect_records",
    "One row per record that may be part of an anomaly. It omits records that were acknowledged "
    "once and read only at that offset, once by the final read, and unacknowledged sends that were "
    "never read. In an op history it also has correct records.",
    _RECORDS,
    described_by=records.values,
    **_SCREENED,
)
_declare(
    "missing_records",
    "The acknowledged `suspect_records` that the final read lacks, or whose offset was reused.",
    _RECORDS,
    **_SCREENED,
)
declare(
    "losses",
    "The `missing_records` with their `loss_locations` and causes.",
    struct(_RECORDS, LOCATION_SCHEMA, lost_by=TEXT, cause_id=INT, kind=TEXT),
    derive=losses,
)
_declare(
    "known_offsets",
    "The offsets that are known to hold a record, 64 per row.",
    struct(
        topic=TEXT,
        partition=INT,
        block=LONG,
        bits=LONG,
        final_bits=LONG,
        final_reads=LONG,
        alike=BOOL,
        witnessed=LONG,
    ),
    described_by=offsets.log,
)
_declare(
    "conflicting_offsets",
    "One row per offset at which more than one value was observed.",
    offsets.SLOTS_SCHEMA,
    described_by=offsets.slots,
    **_SCREENED,
)
_declare(
    "poll_jumps",
    "One row each time a consumer went back or skipped records, without a seek or rebalance. `due` "
    "is the expected offset, and `skipped` the number of known records that it left out. "
    "`is_kept`: no rebalance touched the partition of a subscribed consumer, or an assigned one "
    "was reset from a valid position. `reset_to`: the target of its offset reset, if it resumed "
    "there.",
    JUMPS_SCHEMA,
    described_by=order.turns,
    **_SCREENED,
)
_declare(
    "jumps",
    "Like `poll_jumps`, but including jumps over removed records. It has rows only if a topic is "
    "compacted or deletes records. `may_be_reset`: the expected offset was deleted during the run.",
    struct(
        StructType([each for each in JUMPS_SCHEMA if each.name != "skipped"]),
        lasting=BOOL,
        may_be_reset=BOOL,
    ),
)
_declare(
    "reordered_sends",
    "One row per pair of consecutive sends of a producer that the log has in reverse order.",
    struct(
        process=INT,
        topic=TEXT,
        value=LONG,
        op=LONG,
        complete_ns=LONG,
        partition=INT,
        position=LONG,
        prev_op=LONG,
        prev_value=LONG,
        prev_position=LONG,
        prev_unsettled_ns=LONG,
        internal=BOOL,
        kind=TEXT,
    ),
    described_by=order.producing,
    **_SCREENED,
)
_declare(
    "aborted_reads",
    "One row per `read_uncommitted` read of an aborted record. `sent_by`, `txn` and `complete_ns` "
    "are those of the transaction.",
    ABORTED_READS_SCHEMA,
    **_SCREENED,
)
declare(
    "txn_processes",
    "One row per process that ran transactions.",
    struct(process=INT),
    derive=transactions.transactors,
)
_declare(
    "txn_reads",
    "One row per transactional record that was read in a transaction. `sent_by` and `sent_in` are "
    "the writer's process and transaction. An op history has only an op's reads of its own sends.",
    struct(
        process=INT,
        txn=LONG,
        sent_by=INT,
        sent_in=LONG,
        topic=TEXT,
        partition=INT,
        offset=LONG,
        value=LONG,
        time_ns=LONG,
    ),
    **_SCREENED,
)
_declare(
    "txn_cycles",
    "One row per set of transactions that read each other's records in a cycle. `anomaly` is `G1c` "
    "or `G1c-realtime`.",
    TXN_CYCLES_SCHEMA,
)
_declare(
    "suspect_txn_sends",
    "The sends of transactions that the final read may contain only partly. `found`: it has the "
    "record. `searched`: it covered the offset, and the record cannot have been removed. "
    "`untraced`: it may have been removed, and was neither acknowledged nor read.",
    _TXN_SENDS,
)
_declare(
    "missing_txn_sends", "The `suspect_txn_sends` that were searched and not found.", _TXN_SENDS
)
_declare(
    "group_members",
    "One row per client that processes records for a group. `commits` is its commit mode.",
    struct(process=INT, commits=TEXT, group=TEXT),
    why_empty=absences.of_processed_records,
)
_declare(
    "processed_records",
    "One row each time a group member finished processing a record. `op` is its poll.",
    struct(
        process=INT,
        op=LONG,
        topic=TEXT,
        partition=INT,
        offset=LONG,
        time_ns=LONG,
        commits=TEXT,
        group=TEXT,
    ),
    why_empty=absences.of_processed_records,
)
declare(
    "error_responses",
    "One row per error that only certain faults explain. Timeouts and leadership errors are left "
    "out. `to` is `send`, `txn` or `event`, and `words` is the message of an event.",
    struct(
        process=INT,
        error=TEXT,
        to=TEXT,
        topic=TEXT,
        partition=INT,
        value=LONG,
        time_ns=LONG,
        words=TEXT,
        family=TEXT,
    ),
    derive=answers,
)
declare(
    "fatal_errors",
    "One row per fatal client error.",
    struct(
        process=INT,
        time_ns=LONG,
        committing=BOOL,
        is_doubtful=BOOL,
        longest_init_s=DOUBLE,
        slow_inits=ArrayType(struct(from_ns=LONG, to_ns=LONG)),
        init_begun_ns=LONG,
        previous_ns=LONG,
        error=TEXT,
        words=TEXT,
        open_ns=LONG,
    ),
    derive=fatals,
)

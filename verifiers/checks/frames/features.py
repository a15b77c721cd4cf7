"""The frames that only runs with a feature have. They may have further, private columns."""

from pyspark.sql.types import ArrayType, BinaryType

from verifiers.checks import absences
from verifiers.checks.frame import declare
from verifiers.facts.app import join
from verifiers.facts.app.results import WRONG_ROWS_SCHEMA
from verifiers.facts.features import (
    delete_records,
    flushes,
    invariants,
    operations,
    ownership,
    share_groups,
    tables,
)
from verifiers.facts.features.app import APPLICATION
from verifiers.facts.features.remote_tier import NOT_UPLOADED_SCHEMA
from verifiers.facts.replicas.batches import BATCH_SCHEMA
from verifiers.spark.columns import BOOL, INT, LONG, TEXT, struct

_BROKERS = ArrayType(INT)
_RECORD = struct(topic=TEXT, partition=INT, offset=LONG, value=LONG)
_SEND = struct(_RECORD, invoke_ns=LONG, complete_ns=LONG)

_INPUT = struct(
    _SEND,
    key=INT,
    type=TEXT,
    copies=LONG,
    position=LONG,
    outputs=LONG,
    repeats=LONG,
    repeated_in=INT,
    first_ns=LONG,
    in_topic_ns=LONG,
    last_ns=LONG,
)
_SUSPECT_INPUT = struct(_INPUT, fault_id=TEXT, fault=TEXT, time_ns=LONG, stage=TEXT)
declare(
    "app_inputs",
    "One row per id that was sent to your program, or is in one of its outputs.",
    _INPUT,
    feature=APPLICATION,
    described_by=join.joined,
)
declare(
    "app_outputs",
    "One row per record of your program's final output. `ids` are values of `app_inputs`.",
    struct(
        topic=TEXT,
        partition=INT,
        offset=LONG,
        key=BinaryType(),
        payload=BinaryType(),
        ids=ArrayType(LONG),
        input_topic=TEXT,
    ),
    feature=APPLICATION,
)
declare(
    "app_absent",
    "The `app_inputs` that a required output lacks. `kind` is that of `app-missing`, or null if "
    "the program has not reached the input. `committed` is the group's final offset.",
    struct(
        _SUSPECT_INPUT, kind=TEXT, group=TEXT, committed=LONG, missing_from=TEXT, pending_in=TEXT
    ),
    feature=APPLICATION,
)
declare(
    "app_hangs",
    "The times in which your program stayed up and did no work, until the run restarted it. `kind` "
    "is that of `app-stuck`.",
    struct(
        topic=TEXT, kind=TEXT, from_ns=LONG, until_ns=LONG, fault_id=TEXT, fault=TEXT, stage=TEXT
    ),
    feature=APPLICATION,
)
declare(
    "app_crashes",
    "The crashes of your program. `crash` is the signal, or the line of its log that shows it.",
    struct(
        topic=TEXT, instance=INT, crash=TEXT, crashed_ns=LONG, fault_id=TEXT, fault=TEXT, stage=TEXT
    ),
    feature=APPLICATION,
)
declare(
    "app_repeats",
    "The `app_inputs` that one output has too often, or that two alternative outputs have.",
    struct(_SUSPECT_INPUT, output_topic=TEXT, kind=TEXT),
    feature=APPLICATION,
)
declare(
    "app_disorder",
    "The `app_inputs` that first appear in an output after a later input with their key. It has "
    "rows only if order is checked.",
    struct(
        _SUSPECT_INPUT,
        kind=TEXT,
        output_topic=TEXT,
        output_partition=LONG,
        output_offset=LONG,
        after_position=LONG,
    ),
    feature=APPLICATION,
)
declare(
    "app_phantoms",
    "The `app_inputs` that are in an output, although they were never sent or their send failed.",
    struct(_INPUT, stage=TEXT),
    feature=APPLICATION,
)
declare(
    "app_wrong_rows",
    "The rows in which your program's result differs from the expected one, as text. `time_ns` is "
    "that of the first comparison with the difference, and `kind` that of `app-result`. A row "
    "`is_overwritten` if it is right in the next comparison.",
    WRONG_ROWS_SCHEMA,
    feature=APPLICATION,
)

_KEYED = struct(_SEND, key=LONG, tombstone=BOOL)
_BATCH = struct(BATCH_SCHEMA, in_sync=_BROKERS, outcome=TEXT, expected=LONG)
declare(
    "wrong_keys",
    "One row per compacted key whose last acknowledged record a replica or consumer lacks.",
    struct(
        _KEYED,
        process=INT,
        brokers=_BROKERS,
        in_sync=_BROKERS,
        found_offset=LONG,
        found_value=LONG,
        unacknowledged_ns=LONG,
    ),
    feature="compaction",
    described_by=tables.wrong_keys,
)
declare(
    "wrong_records",
    "One row per record of a compacted topic that may contradict its send. `problem` is `unsent`, "
    "`changed`, `failed`, `moved` or null. `wrong_outcome`: its marker contradicts the producer or "
    "another replica.",
    struct(
        _KEYED,
        type=TEXT,
        acked_offset=LONG,
        outcome=TEXT,
        brokers=_BROKERS,
        in_sync=_BROKERS,
        problem=TEXT,
        wrong_outcome=BOOL,
    ),
    feature="compaction",
)
declare(
    "replica_batches",
    "One row per batch of each in-sync replica of a compacted topic. `outcome` is `commit`, "
    "`abort` or `open` for transactional data. `expected` is the offset after the previous batch.",
    _BATCH,
    feature="compaction",
)
declare(
    "open_batches",
    "The `replica_batches` whose transaction has no marker.",
    _BATCH,
    feature="compaction",
)
declare(
    "early_skips",
    "One row per acknowledged record that a consumer skipped before compaction could remove it.",
    struct(_KEYED, process=INT, removable_ns=LONG, reader=INT, time_ns=LONG),
    feature="compaction",
)

_LOG_START = struct(
    _RECORD,
    start=LONG,
    time_ns=LONG,
    source=TEXT,
    broker=INT,
    invoke_ns=LONG,
    age_ns=LONG,
    later_bytes=LONG,
    requested=LONG,
    is_justified=BOOL,
)
declare(
    "deletions",
    "One row per observed log start offset, with the last acknowledged record below it. "
    "`is_justified`: its age, the bytes after it or a DeleteRecords request permits its deletion.",
    _LOG_START,
    feature="retention",
)
declare(
    "resets",
    "One row per jump of a consumer from an offset that was deleted during the run. It went from "
    "`due` to `landed`. `policy` is its `auto.offset.reset`. `fell_off`: `due` may have been "
    "deleted by then.",
    struct(
        _LOG_START,
        reader=INT,
        due=LONG,
        landed=LONG,
        prev_ns=LONG,
        policy=TEXT,
        fell_off=BOOL,
        high_watermark=LONG,
    ),
    feature="retention",
)
declare(
    "undeleted",
    "One row per confirmed DeleteRecords request after which a lower offset was seen.",
    struct(
        topic=TEXT,
        partition=INT,
        requested=LONG,
        confirmed_ns=LONG,
        fragile_ns=LONG,
        offset=LONG,
        time_ns=LONG,
        source=TEXT,
        broker=INT,
        process=INT,
    ),
    feature="retention",
    described_by=delete_records.undeleted,
)
declare(
    "not_uploaded",
    "One row per in-sync replica that deleted an `offset` which remote storage lacks.",
    NOT_UPLOADED_SCHEMA,
    feature="retention",
)

declare(
    "invariant_violations",
    "One row per broken invariant, partition, broker and epoch. `steps` is a JSON list of the "
    "time, the subject and a description of what led to it.",
    invariants.VIOLATIONS_SCHEMA,
    feature=invariants.INVARIANTS,
)

declare(
    "operation_changes",
    "One row per acknowledged change of an operation. `stuck` and `lost` are the kinds of its "
    "anomalies, or null.",
    operations.CHANGES_SCHEMA,
    feature=operations.OPERATIONS,
)

declare(
    "flushes",
    "One row per call of `flush` that returned, at `time_ns`. It followed the sends below `op`. "
    "`splits` counts the batches that the producer has split since its previous one.",
    struct(process=INT, topic=TEXT, op=LONG, time_ns=LONG, splits=LONG),
    feature=flushes.FLUSHES,
)

declare(
    "ownerships",
    "One row per interval in which a group member believed that it owned a partition. `ended_by` "
    "is `revoked`, `lost` or `exit`.",
    struct(
        group=TEXT, process=INT, topic=TEXT, partition=INT, from_ns=LONG, to_ns=LONG, ended_by=TEXT
    ),
    feature=ownership.OWNERSHIP,
    why_empty=absences.of_ownerships,
)
declare(
    "owner_groups",
    "One row per consumer group that records its partitions.",
    ownership.GROUPS_SCHEMA,
    feature=ownership.OWNERSHIP,
)
declare(
    "static_restarts",
    "One row per undisturbed restart of a static member, until the group settled.",
    ownership.RESTARTS_SCHEMA,
    feature=ownership.OWNERSHIP,
)

_DELIVERY = struct(
    process=INT,
    op=LONG,
    count=INT,
    time_ns=LONG,
    since_ns=LONG,
    ack=TEXT,
    ack_ns=LONG,
    result=TEXT,
    result_ns=LONG,
)
declare(
    "share_deliveries",
    "One row each time a member of a share group received a record. `count` is the delivery count, "
    "`ack` the member's acknowledgement, and `result` the broker's response to that.",
    struct(_RECORD, _DELIVERY),
    feature=share_groups.SHARE_GROUPS,
)
declare(
    "share_partitions",
    "One row per partition of a share group, with the group's limits.",
    share_groups.PARTITIONS_SCHEMA,
    feature=share_groups.SHARE_GROUPS,
)
declare(
    "share_pairs",
    "Each of the `share_deliveries` with every earlier delivery of its record, as `before`.",
    struct(_RECORD, _DELIVERY, share_groups.PARTITIONS_SCHEMA, before=_DELIVERY),
    derive=share_groups.share_pairs,
)

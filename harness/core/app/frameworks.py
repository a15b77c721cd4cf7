"""The stream processing frameworks that a run recognises, and the usual fixes in their terms."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Literal

Remedy = Literal["repeats", "state", "outputs", "start"]
"""What a fix prevents: repeated inputs, a lost state, lost outputs, or a loss at the start."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Framework:
    """`marks` matches a client id, group, assignor or topic of the framework, or its command.

    `logs` is a text in its output, for when its requests have no mark. `by_transactions` names the
    fixes that turn Kafka's transactions on.
    """

    marks: str
    fixes: Mapping[Remedy, str]
    logs: str | None = None
    by_transactions: tuple[Remedy, ...] = ()


_STREAMS_EOS = "Set processing.guarantee=exactly_once_v2."
_QUIX_EOS = 'Pass processing_guarantee="exactly-once" to Application.'

FRAMEWORKS: Mapping[str, Framework] = {
    "Kafka Streams": Framework(
        marks=r"^stream$|-StreamThread-\d|^StreamsGroupHeartbeat$",
        by_transactions=("repeats", "outputs"),
        fixes={
            "repeats": _STREAMS_EOS,
            "outputs": _STREAMS_EOS,
            "state": "Keep the state in a state store, and leave its changelog enabled.",
            "start": "Leave auto.offset.reset at earliest, the default of Streams.",
        },
    ),
    "Flink": Framework(
        marks=r"-enumerator-(admin-client|consumer)$|\bflink\b",
        fixes={
            "repeats": "Enable checkpoints in the mode EXACTLY_ONCE, and give the sink "
            "DeliveryGuarantee.EXACTLY_ONCE or make its writes upserts.",
            "outputs": "Enable checkpoints, and give the sink DeliveryGuarantee.AT_LEAST_ONCE or "
            "EXACTLY_ONCE. The default of KafkaSink is NONE.",
            "state": "Keep the state in managed state, enable checkpoints, and restart the job "
            "from the latest one, through high availability or execution.state-recovery.path.",
            "start": "Start from OffsetsInitializer.committedOffsets(EARLIEST), and restart the "
            "job from its latest checkpoint.",
        },
    ),
    "Spark": Framework(
        marks=r"spark-kafka-source-|\bspark-submit\b",
        fixes={
            "repeats": "Make the sink idempotent: in foreachBatch, upsert by key, or store the "
            "batch id together with the rows. Spark's Kafka sink writes at least once.",
            "outputs": "Set kafka.acks=all on the sink, and let foreachBatch raise an exception if "
            "a write fails.",
            "state": "Give the query a checkpointLocation that survives a restart.",
            "start": "Set startingOffsets=earliest, and a durable checkpointLocation.",
        },
    ),
    "Quix Streams": Framework(
        marks=r"^quixstreams-|^(changelog|repartition)__",
        logs="[quixstreams]",
        by_transactions=("repeats", "outputs"),
        fixes={
            "repeats": _QUIX_EOS,
            "outputs": f"{_QUIX_EOS} Write with to_topic() or a sink, which a checkpoint flushes.",
            "state": "Keep the state in State or a window, and leave use_changelog_topics on.",
            "start": 'Pass auto_offset_reset="earliest" to Application.',
        },
    ),
    "Faust": Framework(
        marks=r"^faust($|-\d)|\bfaust -A\b",
        fixes={
            "repeats": "Store the offset of the last event with each value of the table, and skip "
            "an event whose offset is not above it.",
            "outputs": "Wait for the delivery before the agent takes its next event: "
            "await (await topic.send(…)).",
            "state": "Keep the state in an app.Table, and assign each changed value to it again.",
            "start": 'Pass consumer_auto_offset_reset="earliest" to App.',
        },
    ),
    "Bytewax": Framework(
        marks=r"^BYTEWAX_IGNORED$|\bbytewax\.run\b",
        fixes={
            "repeats": "Bytewax repeats its outputs since the last snapshot, so make the sink's "
            "writes upserts by key.",
            "outputs": "Resume from recovery snapshots (bytewax.run -r), and not from a group's "
            "commits. Use a sink that raises an exception if a delivery fails.",
            "state": "Create partitions with python -m bytewax.recovery, and run with -r, -s and "
            "-b. Do not resume from a group's commits, which do not include the state.",
            "start": "Leave starting_offset at OFFSET_BEGINNING, and run with recovery (-r).",
        },
    ),
    "Goka": Framework(
        marks=r"^goka($|-)|^copartition$",
        fixes={
            "repeats": "Goka processes at least once. Store ctx.Offset() in the value, and skip a "
            "message whose offset is not above it.",
            "outputs": "Write with ctx.Emit and ctx.SetValue, and set Producer.RequiredAcks to "
            "WaitForAll with goka.ReplaceGlobalConfig.",
            "state": "Keep the state in the group's table, with goka.Persist and ctx.SetValue.",
            "start": "Set Consumer.Offsets.Initial to OffsetOldest with goka.ReplaceGlobalConfig.",
        },
    ),
}


def framework_of(texts: Iterable[str]) -> str:
    """Return the name of the first framework whose marks are in some of the texts, or ""."""
    own = list(texts)
    seen = (name for name, f in FRAMEWORKS.items() if any(re.search(f.marks, t) for t in own))
    return next(seen, "")


def framework_in_log(output: str) -> str:
    return next((name for name, f in FRAMEWORKS.items() if f.logs and f.logs in output), "")

"""Finds a program that expects each key in another partition than the one in which it is sent.

That matters only if it reads what it has written, as when it restores its state from a table.
"""

from collections.abc import Callable, Mapping
from itertools import islice

from harness.app_records.placement import HASHES, partition_of
from harness.core.app.formats import DEFAULT_PARTITIONER, Partitioner
from harness.core.app.model import AppSpec
from harness.core.errors import UsageError
from harness.run.app.topic_reader import TopicReader
from harness.run.context import RunContext

_RECORDS = 5_000
_KEYS = 4
"""With fewer keys, a partitioner would often fit by chance."""


def check_partitioner(
    spec: AppSpec, context: RunContext, is_read: Callable[[str], bool], *, is_certain: bool
) -> None:
    """Raise UsageError if a topic that the program reads has the inputs' keys elsewhere.

    Unless it `is_certain` who reads the topic, only print a note.
    """
    cluster, given = context.cluster, (*spec.inputs, *spec.side_inputs)
    names = sorted(set(cluster.admin.topic_names()).difference(given, spec.readable_topics))
    own = list(filter(is_read, names))
    keys = {key for topic in given if own for key in _placed(topic, context)}
    for topic in own:
        placed = _placed(topic, context)
        is_alike = cluster.partition_count(topic) == spec.partitions and keys & placed.keys()
        if is_alike and (others := other_partitioners(placed, spec.partitions)):
            if not is_certain:
                context.progress.say(
                    f"The program places the keys of '{topic}' by {others[0]}. If it restores its "
                    f"state from that topic, give --app-partitioner {others[0]}."
                )
                return
            raise UsageError(
                f"The program places the keys of '{topic}' by {others[0]}, and reads that topic "
                f"again. The run has placed its inputs by {DEFAULT_PARTITIONER}, so the program "
                "may look for a key in the wrong partition.\n"
                f"  Give --app-partitioner {others[0]} or, if the real producers of the input use "
                f"Java's default, --app-partitioner {DEFAULT_PARTITIONER}."
            )


def other_partitioners(placed: Mapping[bytes, int], partitions: int) -> list[Partitioner]:
    """Return those that give each key its partition, unless the default does."""
    fitting = [
        name
        for name in HASHES
        if all(partition_of(key, 0, partitions, name) == number for key, number in placed.items())
    ]
    return [] if len(placed) < _KEYS or DEFAULT_PARTITIONER in fitting else fitting


def _placed(topic: str, context: RunContext) -> dict[bytes, int]:
    records = islice(TopicReader(topic, context).read(context.cluster.log_ends(topic)), _RECORDS)
    return {key: each.partition() or 0 for each in records if (key := each.key()) is not None}

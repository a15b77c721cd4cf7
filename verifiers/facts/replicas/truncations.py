r"""Finds log truncations in the brokers' server logs and in the fault journal.

    0.10.2 – 0.11   Truncating log orders-0 to offset 62400.
    1.0 –           [Log partition=orders-0, dir=…] Truncating to offset 62400
    3.0 –           [UnifiedLog partition=orders-0, dir=…] Truncating to offset 62400

A log is also truncated while it is recovered after a crash ("Corruption found in segment …,
truncating to offset"). Up to 0.11 a truncation is logged before the broker checks whether there is
anything to remove, and then followed by "has no effect".

Kafka logs "Truncate and start at offset" at DEBUG only, and it is not read. A truncation below the
first segment has logged "Truncating to offset" before. A follower that restarts at its leader's log
start offset drops offsets that the leader has already deleted. That explains a loss only if it had
an uncommitted tail when it became a follower, and has fetched nothing since: a deposed leader.

A follower that fetches beyond its leader's log end offset truncates to that offset without an epoch
request, and logs it afterwards:

    0.10.2 – 0.11   Current offset 900 for partition [orders,0] out of range; reset offset to 100
    1.0 –           Current offset 900 for partition orders-0 is out of range, which typically
                    implies a leader change. Reset fetch offset to 100

A follower whose epoch request got no offset (KAFKA-6361) keeps its initial fetch offset:

    1.1             … leader replied with an unknown offset in orders-0. The initial fetch offset
                    900 will be used for truncation.

The future replica of a move between log directories (KIP-113) logs its truncations in the same
words. It is no replica until it replaces the current one, so they are left out.

Source: Log.truncateTo and Log.truncateFullyAndStartAt of 0.10.2.2; UnifiedLog.truncateTo of 4.3;
AbstractFetcherThread, handleOutOfRangeError; KIP-320 (fixed in 2.1: a leader rejects fetches from
another epoch).
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from harness.journals.faults import RecordedFault, by_decision
from harness.journals.run_dir import RunDir
from verifiers.run_folder.broker_logs import (
    broker_logs,
    in_utc,
    logged_ms,
    open_log_bytes,
    utc_offset_of,
)
from verifiers.run_folder.folder import TopicPartition

_PARTITION, _TO = r"(?P<topic>\S+)-(?P<partition>\d+)", r"(?P<to>\d+)"
_OLD = re.compile(rf"Truncating log {_PARTITION} to offset {_TO}")
_TRUNCATIONS = (
    _OLD,
    re.compile(rf"Corruption found in segment \d+ of log {_PARTITION}, truncating to offset {_TO}"),
    re.compile(
        rf"partition={_PARTITION}[,\]].*?(?:Truncating to|"
        rf"Corruption found in segment \d+, truncating to) offset {_TO}"
    ),
)
_NO_EFFECT = re.compile(rf"Truncating {_PARTITION} to {_TO} has no effect")
_UNKNOWN_OFFSET = re.compile(
    rf"replied with an unknown offset in {_PARTITION}\. .*? {_TO} will be used"
)
_FOLLOWS = re.compile(
    rf"Follower {_PARTITION} starts at leader epoch \d+ from offset (?P<end>\d+) .*?watermark {_TO}"
)
_MENTIONS = re.compile(rb"runcat|out of range|starts at leader epoch|Created log|future replica")
_CREATED = re.compile(rf"Created log for partition {_PARTITION} in (?P<path>\S+)")
_PROMOTED = re.compile(rf"successfully replaced with the future replica for {_PARTITION}")
_RESET = re.compile(
    r"Current offset (?P<asked>\d+) for partition \[?(?P<topic>\S+?)[-,](?P<partition>\d+)\]? "
    rf"(?:is )?out of range.*? [Rr]eset (?:fetch )?offset to {_TO}"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Truncation:
    """One truncation of one replica.

    Attributes:
        to: the log end offset after the truncation.
        end: the log end offset before it; only known if a fault truncated the log.
        at_ms: the Unix time on the broker's clock; None if it was not logged.
        at_ns: the time on the harness clock; only known if a fault truncated the log.
        cause: the fault, such as "power_loss"; empty if the broker truncated its own log.
        is_reset: the follower adopted its leader's log end offset without an epoch request.
        is_emptied: the follower restarted at its leader's log start offset. `to` is then where its
            uncommitted tail began.
    """

    broker: int
    topic: str
    partition: int
    to: int
    end: int | None = None
    at_ms: int | None = None
    at_ns: int | None = None
    cause: str = ""
    is_reset: bool = False
    is_emptied: bool = False

    @property
    def topic_partition(self) -> TopicPartition:
        return (self.topic, self.partition)

    @property
    def at_utc(self) -> str:
        return "" if self.at_ms is None else in_utc(self.at_ms)

    @property
    def who(self) -> str:
        """The broker, followed by the fault if there was one: "1 (power_loss)"."""
        return f"{self.broker} ({self.cause})" if self.cause else str(self.broker)


def truncations_of(folder: RunDir, faults: Iterable[RecordedFault]) -> list[Truncation]:
    """Return a run's truncations: those by faults, which no broker logs, then the logged ones."""
    logged = (
        truncation
        for broker, log in broker_logs(folder)
        for truncation in read_truncations(log, broker)
    )
    return [*truncations_by_faults(faults), *logged]


def truncations_by_faults(faults: Iterable[RecordedFault]) -> list[Truncation]:
    truncations = []
    for fault in by_decision(faults):
        by_broker = fault.details("inject").get("cut") or fault.details("heal").get("cut")
        if not isinstance(by_broker, Mapping):
            continue
        # After a crash at a failpoint the logs are truncated later, but the power was lost then.
        hit_ns = {hit.node: hit.at_ns for hit in fault.hits}
        for broker, logs in by_broker.items():
            for name, log in logs.items():
                topic, _, partition = name.rpartition("-")
                truncations.append(
                    Truncation(
                        broker=int(broker),
                        topic=topic,
                        partition=int(partition),
                        to=int(log["end_after"]),
                        end=log.get("end_before"),
                        at_ns=hit_ns.get(int(broker), fault.injected_ns),
                        cause=fault.name,
                    )
                )
    return truncations


def read_truncations(path: Path, broker: int) -> list[Truncation]:
    """Return the truncations in a broker's server log, in order."""
    truncations: list[Truncation] = []
    kept: dict[TopicPartition, int] = {}
    tails: dict[TopicPartition, range] = {}
    utc_offset_ms = utc_offset_of(path)
    with open_log_bytes(path) as file:
        lines = (each.decode("utf-8", errors="replace") for each in filter(_MENTIONS.search, file))
        for line in _without_future_replicas(lines):
            if no_effect := _NO_EFFECT.search(line):
                if truncations and _target(truncations[-1]) == _matched_target(no_effect):
                    truncations.pop()
            elif unknown_offset := _UNKNOWN_OFFSET.search(line):
                topic, partition, offset = _matched_target(unknown_offset)
                kept[topic, partition] = offset
            elif follows := _FOLLOWS.search(line):
                topic, partition, watermark = _matched_target(follows)
                tails[topic, partition] = range(watermark, int(follows["end"]))
            elif reset := _RESET.search(line):
                topic, partition, offset = target = _matched_target(reset)
                tail = tails.pop((topic, partition), None)
                if tail and tail.stop == int(reset["asked"]) < offset:
                    truncations.append(
                        Truncation(
                            broker=broker,
                            topic=topic,
                            partition=partition,
                            to=tail.start,
                            at_ms=logged_ms(line, utc_offset_ms),
                            is_emptied=True,
                        )
                    )
                elif kept.get((topic, partition)) != int(reset["asked"]):
                    _mark_as_reset(truncations, target)
            elif (truncation := _parse_truncation(line, broker, utc_offset_ms)) is not None:
                truncations.append(truncation)
    return truncations


def _without_future_replicas(lines: Iterable[str]) -> Iterator[str]:
    prefixes: dict[str, str] = {}
    for line in lines:
        if event := _CREATED.search(line) or _PROMOTED.search(line):
            name, path = f"{event['topic']}-{event['partition']}", event.groupdict().get("path", "")
            prefixes.pop(name, None)
            if path.endswith("-future"):
                prefixes[name] = f"partition={name}, dir={path.rpartition('/')[0]}]"
        elif not any(prefix in line for prefix in prefixes.values()):
            yield line


def _mark_as_reset(truncations: list[Truncation], target: tuple[str, int, int]) -> None:
    """Mark the last truncation to this offset as a reset. Other logs may be truncated since."""
    for number in reversed(range(len(truncations))):
        if _target(truncations[number]) == target:
            truncations[number] = replace(truncations[number], is_reset=True)
            return


def _target(truncation: Truncation) -> tuple[str, int, int]:
    return (truncation.topic, truncation.partition, truncation.to)


def _matched_target(match: re.Match[str]) -> tuple[str, int, int]:
    return (match["topic"], int(match["partition"]), int(match["to"]))


def _parse_truncation(line: str, broker: int, utc_offset_ms: int) -> Truncation | None:
    matched = next((match for pattern in _TRUNCATIONS if (match := pattern.search(line))), None)
    # Old brokers log this for the empty log of every new follower, so it shows no truncation.
    if matched is None or (matched.re is _OLD and matched["to"] == "0"):
        return None
    return Truncation(
        broker=broker,
        topic=matched["topic"],
        partition=int(matched["partition"]),
        to=int(matched["to"]),
        at_ms=logged_ms(line, utc_offset_ms),
    )

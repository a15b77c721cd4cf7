"""Reads the output of kafka-verifiable-producer, kafka-verifiable-consumer and `kcat -J`.

Source: VerifiableProducer.java, VerifiableConsumer.java and VerifiableShareConsumer.java in Kafka,
kcat's json.c and kcat.c, and librdkafka's kafkatest_verifiable_client.cpp.
"""

import hashlib
import json
import re
import zlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Any, Literal

import numpy as np
import orjson

from harness.core.support.input_limits import MAX_OP_LINE_BYTES
from verifiers.facts.cycles.arrays import Longs, changes
from verifiers.op_history.formats.json_stream import read_json
from verifiers.op_history.formats.source import FormatError, Source
from verifiers.op_history.formats.tool_logs.blocks import plain_lines
from verifiers.op_history.formats.tool_logs.consumer import ConsumerLog
from verifiers.op_history.formats.tool_logs.records import (
    LINE_BITS,
    NONE,
    Columns,
    LogFile,
    ProducerStream,
    RecordLabel,
    Session,
)

Role = Literal["produced", "consumed", "both"]

_BLOCK_CHARS = 2 << 20
_MAX_TOPIC_CHARS = 249
_MAX_TEXT_CHARS = 80
_MAX_MESSAGE_CHARS = 2000
_MAX_NUMBER = 1 << 62
_WIDTH = len(Columns._fields)
_NUMBERED = re.compile(r"(-?[0-9]{1,10}\.|)(0|[1-9][0-9]{0,17})")
"""The producer's values: a counter from 0, after `--value-prefix` and a dot."""
_OBJECT_START = re.compile(r'\{\s*+"')
_EVENT_START = re.compile(r'\{\s*+"(?:timestamp|name|topic)"')
_FRAGMENT = re.compile(r'^\s*+\{\s*+(?:"|$)|"(?:offset|payload)"\s*+:')
_CONTAINER = re.compile(r"(?>(?:\x1b\[[0-9;]*+m)*)(?:([A-Za-z][\w.-]*+) *+\||\[(pod/[^\]]++)\])")
"""The prefix of `docker compose logs` and of `kubectl logs --prefix`."""
_KCAT_REBALANCE = re.compile(r"% Group .* rebalanced")
_KCAT_END = re.compile(
    r"% Reached end of topic ([\w.-]{1,249}) \[([0-9]{1,9})\] at offset ([0-9]{1,18})(: exiting)?",
    re.ASCII,
)
_OFFSET_RESET = re.compile(r"is out of range for partition|Offset out of range")
_NO_KEY = (None, "NULL")
"""librdkafka's verifiable producer prints a missing key as "NULL"."""
_TIME_FIELDS = ("timestamp", "time_ms", "_time")
_SHARE_EVENTS = ("offsets_acknowledged", "offset_reset_strategy_set")
_DECODER = json.JSONDecoder(strict=False)
_DAMAGED, _REBALANCED, _RESET = object(), object(), object()


def read_tool_log(source: Source, name: str, role: Role, file: LogFile) -> None:
    """Fill `file`. Raises FormatError if it is not the output that `role` names."""
    _LogReader(file, name, role).read(source)


@dataclass(slots=True, kw_only=True)
class _Stream:
    """The lines of a file, or those with one container's prefix."""

    session: Session
    session_number: int
    verifiable: ConsumerLog
    kcat: ConsumerLog

    def forget_positions(self) -> None:
        self.verifiable.forget_positions()
        if not self.kcat.has_exited:
            self.kcat.forget_positions()


class _LogReader:
    def __init__(self, file: LogFile, name: str, role: Role) -> None:
        self._records, self._name, self._role = file.records, name, role
        self._sends, self._send_stamps, self._reads = file.sends, file.send_stamps, file.reads
        self._file = file.number << LINE_BITS
        self._records.files.append(name)
        self._line = 0
        self._has_text = self._has_events = self._has_polls = False
        self._damaged: list[int] = []
        self._streams: dict[str, _Stream] = {}
        self._stream = self._stream_of("")

    def read(self, source: Source) -> None:
        records = self._records
        if source.syntax == "json":
            for self._line, event in read_json(source.text):
                self._apply_any(event)
        else:
            while lines := source.text.readlines(_BLOCK_CHARS):
                self._read_block(lines)
        for stream in self._streams.values():
            stream.verifiable.close()
            stream.kcat.close()
        records.sends, records.reads = len(self._sends) // _WIDTH, len(self._reads) // _WIDTH
        has_sends, has_reads = records.sends > 0, records.reads > 0
        self._check_role(has_sends=has_sends, has_reads=has_reads or self._has_polls)
        records.lines += self._line
        if self._damaged and self._damaged[-1] == self._where:
            records.truncated.append(self._damaged.pop())
        records.damaged += self._damaged
        if self._has_polls and not has_reads:
            records.not_verbose.append(self._name)
        if self._role == "produced":
            sessions = [stream.session for stream in self._streams.values()]
            silent = [each for each in sessions if not (each.has_records or each.is_complete)]
            # A stream that has no start may be another container's, or only noise.
            if silent == sessions or any(each.running for each in silent):
                records.silent_producers += 1

    @property
    def _where(self) -> int:
        return self._file | self._line

    def _stream_of(self, container: str) -> _Stream:
        if container not in self._streams:
            records = self._records
            records.sessions.append(Session())
            self._streams[container] = _Stream(
                session=records.sessions[-1],
                session_number=len(records.sessions) - 1,
                verifiable=ConsumerLog(records, is_kcat=False),
                kcat=ConsumerLog(records, is_kcat=True),
            )
        return self._streams[container]

    def _interrupt(self, event: object) -> None:
        """Apply a line after which a consumer may be anywhere."""
        if event is _DAMAGED:
            self._damaged.append(self._where)
        elif event is _REBALANCED:
            self._next_kcat().is_in_group = True
        # A damaged line may have lost its prefix.
        for stream in self._streams.values() if event is _DAMAGED else (self._stream,):
            stream.verifiable.forget_positions()
            stream.kcat.forget_positions()

    def _check_role(self, *, has_sends: bool, has_reads: bool) -> None:
        if self._has_text and not (self._has_events or has_sends or has_reads):
            raise FormatError(
                None,
                "has no JSON line of kafka-verifiable-producer, kafka-verifiable-consumer or "
                "kcat -J",
            )
        if self._role == "produced" and has_reads and not has_sends:
            raise FormatError(None, "is the output of a consumer: pass it with --consumed")
        if self._role == "consumed" and has_sends and not has_reads:
            raise FormatError(None, "is the output of a producer: pass it with --produced")

    def _read_block(self, lines: Sequence[str]) -> None:
        before, done = self._line, 0
        if (plain := plain_lines(lines)) is not None:
            self._has_text = True
            numbers = [
                (self._partition(event), self._content(event, event["value"])[0])
                for event in plain.examples
            ]
            partition, label = np.array(numbers)[plain.example].T
            where = self._where + 1 + plain.position
            columns = Columns(partition, plain.offset, label, plain.sequence, where, label * 0)
            rows = np.column_stack(columns)
            # A run is a range of adjacent lines of one kind.
            begins = np.flatnonzero(changes(plain.position - np.arange(len(rows)), plain.is_send))
            for begin, end in pairwise([*begins.tolist(), len(rows)]):
                first = int(plain.position[begin])
                self._read_lines(lines[done:first], after=before + done)
                if plain.is_send[begin]:
                    self._add_sends(rows[begin:end], plain.timestamp[begin:end])
                else:
                    self._add_reads(rows[begin:end])
                done = first + end - begin
        self._read_lines(lines[done:], after=before + done)
        self._line = before + len(lines)

    def _add_sends(self, rows: Longs, timestamps: Longs) -> None:
        """Apply acknowledgements: rows of `Columns` whose `client` is not yet set."""
        sends = Columns(*rows.T)
        labels, of_row = np.unique(sends.label, return_inverse=True)
        producers = [self._producer(label, is_numbered=True) for label in labels.tolist()]
        sends.client[:] = np.array(producers)[of_row]
        self._sends.frombytes(rows.tobytes())
        self._send_stamps.frombytes(timestamps.tobytes())
        self._stream.session.unlogged_acks -= len(rows)

    def _add_reads(self, rows: Longs) -> None:
        """Apply reads of the verifiable consumer: rows of `Columns` whose `client` is not set."""
        reads, consumer = Columns(*rows.T), self._stream.verifiable
        reads.client[:] = consumer.number
        self._reads.frombytes(rows.tobytes())
        running = self._stream.session.running
        places = (reads.partition.tolist(), reads.offset.tolist(), reads.where.tolist())
        for partition, offset, where in zip(*places, strict=True):
            consumer.read(partition, offset, where, running=running)

    def _read_lines(self, lines: Sequence[str], *, after: int) -> None:
        unprefixed = self._stream
        for self._line, line in enumerate(lines, after + 1):
            try:
                event = orjson.loads(line)
            except orjson.JSONDecodeError:
                prefix = _CONTAINER.match(line)
                self._stream = self._stream_of(prefix[1] or prefix[2]) if prefix else unprefixed
                for event in _embedded_events(line):
                    self._apply_any(event)
                self._stream = unprefixed
                # kcat's own messages start with a percent sign.
                self._has_text |= not (line.isspace() or line.startswith(("%", "{")))
            else:
                self._has_text = True
                self._apply_any(event)

    def _apply_any(self, event: object) -> None:
        if type(event) is dict:
            self._apply(event)
        elif isinstance(event, re.Match):
            self._reached_end(*event.groups())
        elif event is _DAMAGED or event is _REBALANCED or event is _RESET:
            self._interrupt(event)

    def _apply(self, event: dict[str, Any]) -> None:
        name = event.get("name")
        if name == "producer_send_success":
            self._send(event, self._partition(event), self._integer(event, "offset", lowest=NONE))
            self._stream.session.unlogged_acks -= 1
        elif name == "record_data":
            self._read(event, event.get("value"), self._stream.verifiable)
        elif name is None and "payload" in event:
            self._read(event, event["payload"], self._stream.kcat)
        elif name == "producer_send_error":
            self._send(event, self._records.partitions[self._topic(event), None], NONE)
        else:
            self._has_events |= self._apply_status(name, event)

    def _apply_status(self, name: object, event: dict[str, Any]) -> bool:
        """Apply an event without a record, and return whether it is one of the tools'."""
        stream = self._stream
        session = stream.session
        if name == "startup_complete":
            self._start_tool()
        elif name == "shutdown_complete":
            stream.forget_positions()
            session.is_complete |= session.running == 1
            session.running = max(session.running - 1, 0)
        elif name in ("partitions_assigned", "partitions_revoked"):
            stream.forget_positions()
        elif name == "records_consumed":
            self._has_polls |= bool(count := event.get("count"))
            stream.verifiable.polled(count if type(count) is int else 0, self._where)
            stream.verifiable.is_share |= _lists_offsets(event.get("partitions"))
        elif name == "tool_data":
            session.sent = max(session.sent, self._integer(event, "sent"))
            session.unlogged_acks += self._integer(event, "acked") if "acked" in event else 0
            session.summary_where = self._where
        elif name in _SHARE_EVENTS:
            stream.verifiable.is_share = True
        elif name != "offsets_committed":
            return False
        stream.verifiable.logs_events |= name not in ("tool_data", "shutdown_complete")
        return True

    def _start_tool(self) -> None:
        stream, records = self._stream, self._records
        stream.forget_positions()
        if not stream.session.running:
            stream.verifiable.close()
            stream.verifiable = ConsumerLog(records, is_kcat=False)
            if stream.session.has_records or stream.session.is_complete:
                stream.session, stream.session_number = Session(), len(records.sessions)
                records.sessions.append(stream.session)
        stream.session.running += 1
        stream.session.has_start = True

    def _next_kcat(self) -> ConsumerLog:
        """Return the current kcat, or a new one if that has exited."""
        stream = self._stream
        if stream.kcat.has_exited:
            stream.kcat.close()
            stream.kcat = ConsumerLog(self._records, is_kcat=True)
        return stream.kcat

    def _reached_end(self, topic: str, partition: str, offset: str, exiting: str | None) -> None:
        number = self._records.partitions[topic, int(partition)]
        self._next_kcat().reached_end(number, int(offset), self._where, exits=bool(exiting))
        self._has_events = True

    def _send(self, event: dict[str, Any], partition: int, offset: int) -> None:
        label, sequence = self._content(event, event.get("value"))
        producer = self._producer(label, is_numbered=sequence != NONE)
        self._sends.extend((partition, offset, label, sequence, self._where, producer))
        self._send_stamps.append(_stamp(event))

    def _producer(self, label: int, *, is_numbered: bool) -> int:
        records, stream = self._records, self._stream
        topic, _, prefix = records.labels.names[label]
        # Plain tuples are much faster to build, and equal the named ones.
        name: Any = (stream.session_number, topic, prefix if is_numbered else "?")
        producer = records.producers.get(name)
        if producer is None:
            producer = records.producers[ProducerStream(*name)]
            stream.session.has_records = True
        return producer

    def _read(self, event: dict[str, Any], value: object, consumer: ConsumerLog) -> None:
        where = self._where
        partition, offset = self._partition(event), self._integer(event, "offset")
        if consumer.has_exited and not consumer.may_have_read(partition, offset):
            consumer = self._next_kcat()
        label, sequence = self._content(event, value)
        self._reads.extend((partition, offset, label, sequence, where, consumer.number))
        consumer.read(partition, offset, where, running=self._stream.session.running)

    def _content(self, event: dict[str, Any], value: object) -> tuple[int, int]:
        numbered = _NUMBERED.fullmatch(value if type(value) is str else _text(value))
        prefix, sequence = (numbered[1], int(numbered[2])) if numbered else (_text(value), NONE)
        key = event.get("key")
        name: Any = (event["topic"], "" if key in _NO_KEY else _text(key), prefix)
        label = self._records.labels.get(name)
        return self._records.labels[RecordLabel(*name)] if label is None else label, sequence

    def _partition(self, event: dict[str, Any]) -> int:
        return self._records.partitions[self._topic(event), self._integer(event, "partition")]

    def _topic(self, event: dict[str, Any]) -> str:
        topic = event.get("topic")
        if type(topic) is not str or len(topic) > _MAX_TOPIC_CHARS or not topic.isascii():
            raise FormatError(self._line, "has a record without a valid topic")
        return topic

    def _integer(self, event: dict[str, Any], name: str, *, lowest: int = 0) -> int:
        number = event.get(name)
        if type(number) is not int or not lowest <= number < _MAX_NUMBER:
            raise FormatError(self._line, f'needs a non-negative integer as "{name}"')
        return number


def _embedded_events(line: str) -> Iterator[object]:
    """Yield the events in a line that has other text too, such as a prefix or a log message."""
    position, is_damaged = 0, False
    while match := _OBJECT_START.search(line, position, MAX_OP_LINE_BYTES):
        is_usual = _EVENT_START.match(line, match.start())
        try:
            event, position = _DECODER.raw_decode(line, match.start())
        except (ValueError, RecursionError):
            if is_damaged := bool(is_usual or _FRAGMENT.search(line, position)):
                yield _DAMAGED
            # Concatenated files: the next file's first event follows a truncated line.
            if (last := line.rfind('{"timestamp"')) <= match.start() or position:
                break
            position = last
        else:
            # A log message may quote any object.
            if is_usual or "name" in event or "topic" in event:
                yield event
    if not (position or is_damaged) and _FRAGMENT.search(line):
        yield _DAMAGED
    # Only after the events, because a record may quote such a message.
    if message := _client_message(line[position : position + _MAX_MESSAGE_CHARS]):
        yield message


def _client_message(text: str) -> object:
    """Return what a message of kcat or of a client's log says about its position, or None."""
    if _KCAT_REBALANCE.search(text):
        return _REBALANCED
    return _RESET if _OFFSET_RESET.search(text) else _KCAT_END.search(text)


def _lists_offsets(partitions: object) -> bool:
    """Return whether a poll's summary is a share consumer's: any other has a range of offsets."""
    return type(partitions) is list and any(
        type(each) is dict and "offsets" in each for each in partitions
    )


def _stamp(event: dict[str, Any]) -> int:
    """Return a number that differs between lines of different times; 0 if a line has no time."""
    for name in _TIME_FIELDS:
        if (time := event.get(name)) is not None:
            return time % _MAX_NUMBER if type(time) is int else zlib.crc32(ascii(time).encode())
    return 0


def _text(value: object) -> str:
    """Return a key or value as short text that still identifies it."""
    text = value if isinstance(value, str) else "null" if value is None else str(value)
    if len(text) <= _MAX_TEXT_CHARS and text.isprintable():
        return text
    encoded = text.encode("unicode_escape")
    if len(encoded) <= _MAX_TEXT_CHARS:
        return encoded.decode()
    digest = hashlib.blake2b(encoded, digest_size=8).hexdigest()
    return f"{encoded[:_MAX_TEXT_CHARS].decode()}…{digest}"

"""Converts a node's log to Kafka's default layout, `[%d] %p %m (%c)%n`, which all readers expect.

The other layouts are Strimzi's two, Confluent's, and JSON: Log4j's JsonLayout, ECS and Logstash.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import Any

MAY_NEED_CONVERSION = re.compile(rb"(?:\[[A-Z]+\] )?\d{4}-\d\d-\d\d[ T]\d|(?:, )?\{")
"""Matches the start of an entry in any layout that `in_default_layout` converts."""
WITHOUT_MILLISECONDS = re.compile(rb"\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d +[A-Z]")
"""Matches the start of an entry whose converted time is the last millisecond of its second."""

_TIME = r"(?P<time>\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d(?P<fraction>[,.]\d+)?(?:Z|[+-]\d\d:?\d\d)?)"
_LEVEL = r"(?P<level>TRACE|DEBUG|INFO|WARN|ERROR|FATAL)"
_HEAD = rf"{_TIME} +{_LEVEL} +"
_PATTERNS = (
    # Strimzi since Kafka 4.0: %d{yyyy-MM-dd HH:mm:ss} %-5p [%t] %c{1}:%L - %m%n
    re.compile(rf"{_HEAD}\[.*?\] (?P<logger>[\w$.]+):[-?\d]* - (?P<message>.*)"),
    # Strimzi before: %d{ISO8601} %p %m (%c) [%t]%n
    re.compile(rf"{_HEAD}(?P<message>.*) \((?P<logger>[\w$.]+)\) \[.*\]$"),
    # Confluent for Kubernetes: [%p] %d [%t] %c %M - %m%n, with optional fields before the message.
    re.compile(
        rf"\[{_LEVEL}\] {_TIME} \[.*?\] (?P<logger>[\w$.]+) \S+ - "
        r"(?:app=\S+(?: \w+=\S+)* - )?(?P<message>.*)"
    ),
)
_FIRST_OF_SEVERAL_LINES = re.compile(rf"{_HEAD}(?P<message>.*)")
_JSON_START = re.compile(r"(?:, )?\{(?:\s*$| ?\")")
_JSON = json.JSONDecoder()
_EPOCH = datetime.fromtimestamp(0, UTC)


def in_default_layout(lines: Iterable[str]) -> Iterator[str]:
    """Yield a log's lines. Those in the default layout, or in an unknown one, are not changed."""
    pending: list[str] = []
    has_logger_last = False
    for line in lines:
        text = line.rstrip("\r\n")
        if pending and text.startswith((" ", "}")):
            pending.append(line)
            if text.startswith("}"):
                yield from _of_json("".join(pending))
                pending = []
            continue
        # A process that is killed leaves its last object incomplete.
        yield from pending
        pending = []
        if _JSON_START.match(text):
            if text.endswith("{"):
                pending = [line]
            else:
                yield from _of_json(line)
        elif match := next(filter(None, (each.match(text) for each in _PATTERNS)), None):
            has_logger_last = match.re is _PATTERNS[1]
            yield _of_pattern(match, f" ({match['logger']})")
        elif has_logger_last and (match := _FIRST_OF_SEVERAL_LINES.match(text)):
            yield _of_pattern(match, "")
        else:
            yield line
    yield from pending


def _of_pattern(match: re.Match[str], logger: str) -> str:
    try:
        time = datetime.fromisoformat(match["time"])
    except ValueError:
        return f"{match.string}\n"
    time = time if match["fraction"] else time.replace(microsecond=999_000)
    return f"{_stamp(time)} {match['level']} {match['message']}{logger}\n"


def _stamp(time: datetime) -> str:
    time = time.astimezone(UTC) if time.tzinfo else time
    return f"[{time:%Y-%m-%d %H:%M:%S},{time.microsecond // 1000:03}]"


def _of_json(text: str) -> Iterator[str]:
    """Yield the lines of each object in a text, and then whatever is not a log event."""
    position = 0
    with suppress(ValueError, TypeError, KeyError, AttributeError, OverflowError):
        while (start := text.find("{", position)) >= 0:
            event, end = _JSON.raw_decode(text, start)
            yield from (f"{line}\n" for line in _entry(event).split("\n"))
            position = end
        return
    yield text[position:]


def _entry(event: Mapping[str, Any]) -> str:
    level = _field(event, "level", "log.level").upper()
    logger = _field(event, "loggerName", "logger_name", "log.logger", "logger") or "?"
    trace = _field(event, "error.stack_trace", "exception.stacktrace", "stack_trace", "exception")
    if thrown := event.get("thrown"):
        trace = _trace(thrown)
    head = f"{_stamp(_time(event))} {level} {event['message']} ({logger})"
    return f"{head}\n{trace.rstrip()}" if isinstance(trace, str) else head


def _field(event: Mapping[str, Any], *names: str) -> Any:  # noqa: ANN401 (JSON)
    """Return the first of some fields. A name with a dot may also be a path."""
    for name in names:
        outer, _, inner = name.partition(".")
        nested = event.get(outer)
        if value := event.get(name) or (isinstance(nested, dict) and nested.get(inner)):
            return value
    return None


def _time(event: Mapping[str, Any]) -> datetime:
    if instant := event.get("instant"):
        time = instant["epochSecond"] * 1000 + instant["nanoOfSecond"] // 1_000_000
    else:
        time = _field(event, "@timestamp", "timestamp", "timeMillis")
    if isinstance(time, str):
        return datetime.fromisoformat(time)
    return _EPOCH + timedelta(milliseconds=time)


def _trace(thrown: Mapping[str, Any]) -> str:
    """Return an exception of JsonLayout as the JVM prints it."""
    frames = thrown.get("extendedStackTrace") or ()
    if isinstance(frames, str):
        return frames
    lines = [
        ": ".join(filter(None, (thrown["name"], thrown.get("message")))),
        *(f"\tat {f['class']}.{f['method']}({f.get('file')}:{f.get('line')})" for f in frames),
    ]
    if cause := thrown.get("cause"):
        lines.append(f"Caused by: {_trace(cause)}")
    return "\n".join(lines)

"""Rewrites a log in Kafka's default layout as other logging configurations would write it."""

import json
import re
from datetime import datetime
from functools import partial

_ENTRY = re.compile(
    r"^\[(\d{4}-[^\]]+)\] (\w+) (.*?) \(([\w.$]+)\)\n(.*?)(?=^\[\d{4}-|\Z)", re.M | re.S
)
_THROWN = re.compile(r"^(?:Caused by: )?([\w.$]+)(?:: (.*))?\n((?:\t.*\n)*)", re.M)


def _strimzi_3(time, level, message, logger, trace):
    return f"{time} {level} {message} ({logger}) [main]\n{trace}"


def _strimzi_4(time, level, message, logger, trace):
    return f"{time[:-4]} {level:<5} [io-[1]] {logger.rpartition('.')[2]}:42 - {message}\n{trace}"


def _confluent(time, level, message, logger, trace):
    fields = "app=kafka, clusterId=confluent, server=0"
    return f"[{level}] {time} [main] {logger} info - {fields} - {message}\n{trace}"


def _iso(time):
    return f"{time.replace(' ', 'T').replace(',', '.')}Z"


def _json_layout(time, level, message, logger, trace, *, indent=None, end="\n"):
    at = datetime.fromisoformat(_iso(time))
    instant = {"epochSecond": int(at.timestamp()), "nanoOfSecond": at.microsecond * 1000}
    event = {"instant": instant, "level": level, "loggerName": logger, "message": message}
    outer, key = event, "thrown"
    for name, text, stack in _THROWN.findall(trace):
        frames = [
            {"class": owner, "method": method, "file": "X", "line": 1}
            for owner, method in re.findall(r"\tat (?:\S*/)?([\w.$]+)\.([^.(]+)\(", stack)
        ]
        outer[key] = {"name": name, "message": text or None, "extendedStackTrace": frames}
        outer, key = outer[key], "cause"
    return json.dumps(event, indent=indent) + end


def _ecs(time, level, message, logger, trace):
    event = {"@timestamp": _iso(time), "log.level": level, "message": message, "log.logger": logger}
    return json.dumps(event | ({"error.stack_trace": trace} if trace else {})) + "\n"


def _logstash(time, level, message, logger, trace):
    event = {"@timestamp": _iso(time), "level": level, "message": message, "logger_name": logger}
    return json.dumps(event | {"exception": {"stacktrace": trace} if trace else {}}) + "\n"


LAYOUTS = {
    "strimzi-3": _strimzi_3,
    "strimzi-4": _strimzi_4,
    "confluent": _confluent,
    "json": _json_layout,
    "json-indented": partial(_json_layout, indent=2),
    "json-in-one-line": partial(_json_layout, end=""),
    "ecs": _ecs,
    "logstash": _logstash,
}


def converted(log, layout):
    return _ENTRY.sub(lambda entry: LAYOUTS[layout](*entry.groups()), log.decode()).encode()


def unknown(log):
    """Return a log in a layout that the product does not read."""
    return _ENTRY.sub(r"\2 \4 at \1: \3\n\5", log.decode()).encode()

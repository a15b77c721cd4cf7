"""Guesses the topics that a Compose service reads and writes, from its variables and flags."""

import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from itertools import pairwise
from typing import Literal

from harness.cluster.docker.compose_files.services import Service, command_of
from harness.core.secrets.passwords import is_secret_name

Role = Literal["input", "output"]

_DIRECTIONS: dict[Role, str] = {
    "input": r"inputs?|inbound|incoming|sources?|src|consumes?|subscribes?|subscriptions?|reads?"
    r"|listens?|upstream",
    "output": r"outputs?|outbound|outgoing|sinks?|targets?|dest|dst|produces?|publish(es)?|writes?"
    r"|downstream",
}
_BESIDE_TOPIC: dict[Role, str] = {
    "input": r"consumer|subscriber|reader|requests?",
    "output": r"producer|publisher|writer|results?|responses?",
}
"""Without the word `topic`, these name a client or a count."""
_SHORT: dict[str, Role] = {"in": "input", "from": "input", "out": "output", "to": "output"}
"""Among other words these belong to the topic's meaning, as in PAID_IN_FULL and CHECK_OUT."""
_DEAD_LETTERS, _RETRIES = r"dl[qt]|dead( ?letters?)?", r"retry|retries"
_NEUTRAL = r"topics?|kafka|app|names?|queues?|streams?|channels?|destinations?|\d+"
_JOINED = re.compile(r"(in|out)(?=topic)|(?<!\b)topics?|topics?(?!s?\b)")
"""The words of INTOPIC, SOURCETOPIC and TOPICOUT."""
_BINDING = re.compile(r"bindings? (?:\w+ )*?(in|out)(?:put)? ?\d* destination$")
"""Spring Cloud Stream's name for a topic."""
_NO_TOPIC = re.compile(
    r"(prefix|suffix|pattern|group( id)?|strategy|policy|retention.*)$"
    r"|\b(mqtt|sns|pubsub|ntfy|amqp|jms|nats)\b"
)
_OF_LOGS = re.compile(r"\b(log|logs|logging|logger|debug|trace|metrics|build)\b")
_TOPICS = re.compile(r"(?!\d+$|true$|false$)[^\W_][\w.-]*(, ?[^\W_][\w.-]*)*", re.ASCII)
_OTHER_PLACE = re.compile(
    r"(?i)std(in|out|err)|console|kafka|file|none|on|off|yes|no|text|dev(elopment)?|prod(uction)?"
    r"|(.*\.)?(json|csv|txt|log|xml|ya?ml|db|parquet)"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class TopicHint:
    """A variable or flag with topics. `role` is None if its name suggests both or neither."""

    place: str
    topics: tuple[str, ...]
    role: Role | None
    says_topic: bool


def topic_hints(service: Service, hosts: Collection[str] = ()) -> list[TopicHint]:
    """Return the hints, none of which has a secret. `hosts` are names that mean a service."""
    hints = []
    for place, value in (*(service.get("environment") or {}).items(), *_flags(service)):
        words = _words(place)
        if is_secret_name(place) or _NO_TOPIC.search(words) or not _TOPICS.fullmatch(value or ""):
            continue
        says_topic = "topic" in words or bool(_BINDING.search(words))
        is_host = value.lower() in hosts and not _has("(in|out)puts?", words)
        is_other_place = is_host or _OTHER_PLACE.fullmatch(value)
        if says_topic or (_is_only_direction(words) and not is_other_place):
            topics = tuple(re.split(", ?", value))
            role = _role(words)
            hints.append(TopicHint(place=place, topics=topics, role=role, says_topic=says_topic))
    return hints


def _flags(service: Service) -> Iterator[tuple[str, str]]:
    for word, following in pairwise([*" ".join(command_of(service)).split(), ""]):
        flag, sign, value = word.partition("=")
        if re.fullmatch(r"--?[A-Za-z][\w.-]+", flag):
            yield flag, value if sign else following


def _words(name: str) -> str:
    """Return the words of a name in lower case, with spaces between them."""
    separated = re.sub(r"(?<=[a-z])(?=[A-Z])|[._-]+", " ", name).lower()
    return " ".join(_JOINED.sub(r" \g<0> ", separated).split())


def _has(pattern: str, words: str) -> bool:
    return bool(re.search(rf"\b({pattern})\b", words))


def _is_only_direction(words: str) -> bool:
    """As in `input`, KAFKA_OUT, CONSUME_FROM and ORDERS_INPUT, but not in INPUT_FORMAT."""
    known = "|".join([*_DIRECTIONS.values(), *_SHORT, _DEAD_LETTERS, _NEUTRAL])
    is_plain = re.fullmatch(rf"(({known}) )+", f"{words} ")
    ends_so = re.search(r"\b(in|out)puts?( (queue|stream|channel)s?)?$", words)
    return bool(_role(words) and (is_plain or (ends_so and not _OF_LOGS.search(words))))


def _role(words: str) -> Role | None:
    if binding := _BINDING.search(words):
        return _SHORT[binding[1]]
    if _has(rf"{_DEAD_LETTERS}|errors?", words):
        return "output"
    if _has(_RETRIES, words):
        return None
    roles = {r for r in _DIRECTIONS if _has(f"{_DIRECTIONS[r]}|{_BESIDE_TOPIC[r]}", words)}
    if short := re.search(rf"(?:^|topics? |kafka )(in|out|from|to)( ({_NEUTRAL}))*$", words):
        roles.add(_SHORT[short[1]])
    if not roles and _has("destinations?", words):
        return "output"
    return roles.pop() if len(roles) == 1 else None

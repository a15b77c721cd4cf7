"""Reduces the server log of a shared cluster to what is known to be Kafka's or the run's own.

kafka_words.txt has the words of Kafka's messages, in lower case and with 0 for each number. A word
that the verifier looks for must be in it.
"""

import re
from collections.abc import Collection, Iterable, Iterator
from functools import cache
from pathlib import Path

from harness.core.kafka.log_layouts import in_default_layout
from harness.core.secrets.masking import MASKS

OTHER = "<other>"
_HEAD = re.compile(r"(?:\[[A-Z]+\] |\[)?\d{4}-\d\d-\d\d[ T]\d|(?:, )?\{")
"""The start of an entry, in each layout of `harness.core.kafka.log_layouts`."""
_SEVERE = re.compile(r"\b(?:WARN|ERROR|FATAL)\b")
_FRAME = re.compile(r"\s+at [\w$.<>/@-]+\([\w$.: ]*\)|\s+\.\.\. \d+ more")
_THROWN = re.compile(r"\s*(?:Caused by|Suppressed): |[\w.$]+(?:Exception|Error)\b")
_SECURITY = re.compile(
    r"(?i)authorizer|\bacl|acl(?:s|publisher|control|binding)|accesscontrol|scram|principal"
    r"|delegationtoken|clientquota|config values:|configrecord|new configuration|login"
)
_CLIENTS = re.compile(r"(?i)\b(?:group|member)(?:ids?|s)?\b|transactional.?id\b|client.?id")
_CLASS = r"(?:[a-z]\w*\.)*[A-Z][\w$]*|state\.change\.logger|kafka\.\w+\.logger"
_LOGGER = re.compile(rf" \((?:{_CLASS})\)(?= \[.*\]$|$)|(?<=\]) (?:{_CLASS}):[-?\d]* - ")
_TIME = re.compile(r"\[?\d{4}-\d\d-\d\d[ T][\d:,.Z+-]+")
_PRIVATE = re.compile(
    r"""((?i:password|secret|token|jaas\.config)[\w.]*\\?["']?\s*[=:]\s*|User:"""
    r"|\b(?!Vote)\w*(?:Request|Response)(?:Data|Header)?\().*"
    r"|(?:[0-9a-f]{0,4}:){3,}[0-9a-f]{1,4}"
)
"""Their numbers would remain: a secret, a principal, the body of a request, an IPv6 address."""
_WORD = re.compile(r"[\w$](?:[\w.$-]*[\w$])?")
_OF_JAVA = re.compile(
    r"(?:org\.apache|kafka|javax?|scala)(?:\.[a-z]\w*)*\.[A-Z][\w$.]*|\w+(?:Exception|Error)"
)
_SUFFIX = re.compile(r"-\d+(?:\.[0-9a-f]{32}-(?:delete|future|stray))?$")


def without_other_entries(
    lines: Iterable[str], *, own: Collection[str], others: Collection[str], run_id: str = ""
) -> Iterator[str]:
    """Yield the entries that the verifier may need, with `OTHER` for each word that is unknown.

    The run's own words are its topics `own`, and the ids with its `run_id`. Entries about security,
    or only about other clients or the topics `others`, are left out unless they are warnings or
    errors. So is whatever a start script prints, which may be the whole configuration.
    """
    own, others = frozenset(own), frozenset(others) - _kafka_words()

    def is_own(word: str) -> bool:
        return _names(word, own) or bool(run_id and run_id[:8] in word)

    def replaced(match: re.Match[str]) -> str:
        word = match[0]
        is_kafkas = re.sub(r"\d+", "0", word).lower() in _kafka_words() or _OF_JAVA.fullmatch(word)
        return word if is_own(word) or (is_kafkas and not _names(word, others)) else OTHER

    def masked(text: str) -> str:
        return _WORD.sub(replaced, _PRIVATE.sub(lambda match: f"{match[1] or ''}…", text))

    for head, *rest in _entries(lines):
        start = time.end() if (time := _TIME.match(head)) else 0
        logger = _LOGGER.search(head, start)
        before, after = logger.span() if logger else (len(head), len(head))
        kept = [head[:start], masked(head[start:before]), head[before:after], masked(head[after:])]
        words = _WORD.findall(head)
        is_of_clients = others and OTHER in "".join(kept) and _CLIENTS.search(head)
        is_of_others = is_of_clients or any(_names(word, others) for word in words)
        is_private = _SECURITY.search(head) or (is_of_others and not any(map(is_own, words)))
        if is_private and not _SEVERE.search(head):
            continue
        for line in rest:
            if frame := _FRAME.match(line):
                kept.append(f"{frame[0]}\n")
            elif _THROWN.match(line):
                kept.append(masked(line))
        yield MASKS.apply("".join(kept))


def _entries(lines: Iterable[str]) -> Iterator[list[str]]:
    """Strimzi's layouts stay, because only they show that a time lacks its milliseconds."""
    for entry in _split(lines):
        yield from [entry] if entry[0][0].isdigit() else _split(in_default_layout(entry))


def _split(lines: Iterable[str]) -> Iterator[list[str]]:
    entry: list[str] = []
    for line in lines:
        if _HEAD.match(line):
            yield from filter(None, [entry])
            entry = [line]
        elif entry:
            entry.append(line)
    yield from filter(None, [entry])


def _names(word: str, topics: frozenset[str]) -> bool:
    """Return whether a word is a topic, one of its partitions or the folder of one."""
    return word in topics or _SUFFIX.sub("", word) in topics


@cache
def _kafka_words() -> frozenset[str]:
    return frozenset(Path(__file__).with_name("kafka_words.txt").read_text("utf-8").split())

"""Removes other people's topics, ACLs and credentials from the server log of a shared cluster."""

import re
from collections.abc import Collection, Iterable, Iterator

from harness.core.secrets.masking import MASKS

OTHER_TOPIC = "<other-topic>"
_HEAD = re.compile(r"\[?\d{4}-\d\d-\d\d[ T]\d|(?:, )?\{")
"""The start of an entry, in each layout of `harness.core.kafka.log_layouts`."""
_SEVERE = re.compile(r"\b(?:WARN|ERROR|FATAL)\b")
_TRACE = re.compile(r"\s+at |\s+\.\.\. |\s*(?:Caused by|Suppressed): |[\w.$]+(?:Exception|Error)\b")
_SECURITY = re.compile(
    r"(?i)authorizer|\bacl|acl(?:s|publisher|control|binding)|accesscontrol|scram|principal"
    r"|delegationtoken|clientquota|config values:|configrecord|new configuration|login"
)
_CLIENTS = re.compile(
    r"(?i)\b(?:group|member)(?:ids?|s)?\b|transactional.?id\b(?!.*'s state is)|client.?id"
)
"""The verifier needs a rejected commit's entry, which has a transactional id and its state."""
_KAFKA_WORDS = """
    access as at attempt broker candidate clean closing completed connection controller
    coordinator corrupt data device dir directory disk down due election end epoch error
    exception failed fault fetch file follower for found from handlers high in index input
    invalid is kafka leader load loading log logs marker memory messages metadata of offline
    offset offsets on partition process produce quorum quota range read received recovered
    registered replica replicas request resigned result segment server serving share shutdown
    signal space starting state stopped stopping system task terminating the thread timeout to
    topic transaction transactions transition truncating truncation txn unknown watermark with
"""
"""Words of the messages that the verifier parses. A topic with such a name is masked only where it
cannot be the word."""
_SECRETS = re.compile(
    r"""(?i)((?:password|secret|token|jaas\.config)[\w.]*\\?["']?\s*[=:]\s*).*|(User:)[^\s"]+"""
)
_WORDS = re.compile(r"[\w.-]+")
_SUFFIX = re.compile(r"(?:-\d+)?(?:\.[0-9a-f]{32}-(?:delete|future|stray))?[.-]*$")


def without_other_entries(
    lines: Iterable[str], *, own: Collection[str], others: Collection[str]
) -> Iterator[str]:
    """Yield the entries that the verifier may need.

    Entries about security or only about `others` are left out, unless they are warnings or errors.
    If there are `others`, so are those about groups and clients. So is whatever a start script
    prints, which may be the whole configuration.
    """
    own, others = frozenset(own), frozenset(others)
    for head, *rest in _entries(lines):
        # An entry in JSON may have its level and its message in later lines.
        is_json = head.lstrip(", ").startswith("{")
        text = "".join([head, *rest]) if is_json else head
        is_severe = _SEVERE.search(text) is not None
        if _SECURITY.search(text) and not is_severe:
            continue
        text = text if is_json else "".join([head, *filter(_TRACE.match, rest)])
        masked = _masked(text, others)
        names_own = any(_topic_of(word, own) for word in _WORDS.findall(text))
        is_of_others = masked != text or (others and _CLIENTS.search(text))
        if is_severe or names_own or not is_of_others:
            # A mask up to the end of a line would break JSON.
            yield MASKS.apply(_SECRETS.sub(_hidden, masked) if not is_json else _in_json(masked))


def _entries(lines: Iterable[str]) -> Iterator[list[str]]:
    entry: list[str] = []
    for line in lines:
        if _HEAD.match(line):
            yield from filter(None, [entry])
            entry = [line]
        elif entry:
            entry.append(line)
    yield from filter(None, [entry])


def _hidden(match: re.Match[str]) -> str:
    return f"{match[1] or match[2]}[hidden]"


def _in_json(text: str) -> str:
    def of_string(match: re.Match[str]) -> str:
        return f'"{_SECRETS.sub(_hidden, match[1])}"'

    return re.sub(r'"((?:[^"\\]|\\.)*)"', of_string, text)


def _topic_of(word: str, topics: frozenset[str]) -> str | None:
    """Return the topic that a word names by itself, as a partition or as a directory."""
    return next((each for each in (word, _SUFFIX.sub("", word, 1)) if each in topics), None)


def _masked(text: str, others: frozenset[str]) -> str:
    def mask(match: re.Match[str]) -> str:
        word, before = match[0], text[max(0, match.start() - 12) : match.start()]
        if (topic := _topic_of(word, others)) is None:
            return word
        # A topic may be named like a word of Kafka's messages, such as "state" or "leader".
        is_prose = before.endswith(" ") and text[match.end() : match.end() + 1] in " \n=("
        is_named = re.search(r"(?i)topics?:? $|, $", before)
        if is_prose and not is_named and topic.lower() in _KAFKA_WORDS.split():
            return word
        is_key = topic.isalpha() and text[match.end() : match.end() + 2].startswith(("=", '":'))
        return word if is_key and "topic" not in text.lower() else OTHER_TOPIC + word[len(topic) :]

    return _WORDS.sub(mask, text) if others else text

"""Reading a user's YAML file within the input limits, before any of it is constructed."""

import json
import re
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

import yaml

from harness.core.errors import UsageError
from harness.core.support.input_limits import (
    MAX_NESTING,
    MAX_SETTINGS_FILE_BYTES,
    MAX_VALUE_CHARS,
    MAX_YAML_NODES,
    MIB,
    read_limited,
)
from harness.core.support.user_text import text_of

_PLAIN = {
    "null": "null|~|",
    "bool": "(?i)true|false",
    "int": r"-?(0|[1-9]\d*)",
    "float": r"-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d+)?",
    "merge": "<<",
}


@dataclass(slots=True)
class _Extent:
    """The size of a node with its aliases expanded."""

    nodes: int = 1
    chars: int = 0
    levels: int = 0


def read_yaml_text(path: Path, *, what: str, max_value_chars: int = MAX_VALUE_CHARS) -> str:
    """Return the text of a YAML file that is safe to load; syntax errors are left to the loader.

    Raises UsageError if the file is unreadable or exceeds a limit. `what` names its kind in the
    message, such as "scenario file".
    """
    try:
        text = text_of(read_limited(path, what=what))
    except (OSError, UnicodeDecodeError) as error:
        raise UsageError(f"The {what} {path} cannot be read ({error}).") from error
    try:
        excess = _first_excess(yaml.parse(text, Loader=yaml.SafeLoader), max_value_chars)
    except (yaml.YAMLError, ValueError, OverflowError):
        return text
    if excess is not None:
        raise UsageError(f"The {what} {path} {excess}.")
    return text


class _JsonLoader(yaml.SafeLoader):
    """Reads only JSON's constants and numbers as such, as OpenAPI and AsyncAPI require."""

    def resolve(self, kind: type, value: str, implicit: tuple[bool, bool]) -> str:
        if kind is not yaml.ScalarNode or not implicit[0]:
            return str(super().resolve(kind, value, implicit))  # type: ignore[no-untyped-call]
        name = next((name for name in _PLAIN if re.fullmatch(_PLAIN[name], value)), "str")
        return f"tag:yaml.org,2002:{name}"


def yaml_as_json(path: Path, *, what: str) -> str:
    """Return the document of a YAML file as JSON text, or raise UsageError."""
    text = read_yaml_text(path, what=what, max_value_chars=MAX_SETTINGS_FILE_BYTES)
    try:
        return json.dumps(yaml.load(text, _JsonLoader))  # noqa: S506 (a SafeLoader)
    except (yaml.YAMLError, ValueError, TypeError, LookupError, AttributeError) as error:
        raise UsageError(f"The {what} {path} is not YAML: {error}") from error


def _first_excess(events: Iterable[yaml.Event], max_value_chars: int) -> str | None:
    """Describe the first limit that is exceeded, without recursion and without expanding."""
    anchored: dict[str | None, _Extent] = {}
    parents = [_Extent()]
    for event in events:
        if isinstance(event, yaml.CollectionStartEvent):
            node = anchored[event.anchor] = _Extent(levels=1)
            parents.append(node)
            if len(parents) - 1 <= MAX_NESTING:
                continue
        elif isinstance(event, yaml.CollectionEndEvent):
            node = parents.pop()
        elif isinstance(event, yaml.ScalarEvent):
            if len(event.value) > max_value_chars:
                return f"has a value longer than the limit of {max_value_chars:,} characters"
            node = anchored[event.anchor] = _Extent(chars=len(event.value))
        elif isinstance(event, yaml.AliasEvent):
            node = anchored.get(event.anchor, _Extent())
            if any(node is parent for parent in parents):
                return f"has an alias, *{event.anchor}, that contains itself"
        else:
            continue
        if excess := _add(node, parents):
            return excess
    return None


def _add(node: _Extent, parents: list[_Extent]) -> str | None:
    parent = parents[-1]
    parent.nodes += node.nodes
    parent.chars += node.chars
    parent.levels = max(parent.levels, node.levels + 1)
    if len(parents) - 1 + node.levels > MAX_NESTING:
        return f"is nested deeper than the limit of {MAX_NESTING} levels"
    if sum(each.nodes for each in parents) - 1 > MAX_YAML_NODES:
        return f"has more than the limit of {MAX_YAML_NODES:,} keys and values, aliases expanded"
    if parent.chars > MAX_SETTINGS_FILE_BYTES:
        return f"is larger than the limit of {MAX_SETTINGS_FILE_BYTES // MIB} MiB, aliases expanded"
    return None

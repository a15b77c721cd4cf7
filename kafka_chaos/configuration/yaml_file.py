"""Reads users' YAML files and reports mistakes by line and column."""

import difflib
import re
import unicodedata
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import chain
from pathlib import Path
from typing import Any

from harness.core.errors import UsageError

Place = tuple[str | int, ...]
"""The path of keys and list indexes to a value in a document."""
_TAG = "tag:yaml.org,2002:"
_CHANGED_NUMBER = re.compile(r"\d+\.\d+0|0\d+|.*:.*")
_GUESSED = {f"{_TAG}{name}" for name in ("bool", "int", "float", "timestamp", "null", "value")}
_PASTED_SPACE = re.compile(r"(?m)(?:^[ -]*|[:,{\[] *)([^\S\x00-\x7f]|\u200b)")
"""A character that looks like one of the spaces in YAML's syntax."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Mistake:
    """An error in a file. Lines and columns start at 1."""

    line: int
    column: int
    message: str


@dataclass(frozen=True, slots=True, kw_only=True)
class YamlFile:
    """A parsed file. `document` is None if it is empty; `marks` holds lines and columns."""

    path: Path
    document: Any
    marks: Mapping[Place, tuple[int, int]] = field(default_factory=dict)

    def mistake(self, place: Place, message: str) -> Mistake:
        """Return a mistake at the place, or at the start of the file if the place is unknown."""
        line, column = self.marks.get(place, (1, 1))
        return Mistake(line=line, column=column, message=message)


def read_yaml(
    path: Path, *, what: str, is_text: Callable[[str], bool] = lambda _: False
) -> YamlFile:
    """Parse a file; raise UsageError if it is unreadable, not valid YAML or over a limit.

    `what` names the kind of file in errors, such as "scenario file". Everything below a key that
    `is_text` keeps the text that was typed.
    """
    import yaml

    from harness.parsers.user_yaml import read_yaml_text

    text = read_yaml_text(path, what=what)
    try:
        loader = yaml.SafeLoader(text)
        loader.name = str(path)
        try:
            root = loader.get_single_node()
        except yaml.YAMLError:
            reject(path, _pasted_spaces(text))
            raise
        nodes = list(_nodes(root))
        for node in (each for each in nodes if each.id == "scalar" and not each.style):
            reject(path, _pasted_spaces(text, node.start_mark.index, node.end_mark.index))
        reject(path, {mistake for node in nodes for mistake in _duplicate_keys(node)})
        for node in nodes:
            _keep_spelling(node)
        _keep_texts(root, is_text)
        document = None if root is None else loader.construct_document(root)
        repr(document)  # fails for an integer that is too long to be printed
        marks = dict(_marks(root, ()))
    # PyYAML raises the built-in errors for a value that does not fit its tag (`!!bool maybe`).
    except (
        yaml.YAMLError,
        ValueError,
        LookupError,
        AttributeError,
        OverflowError,
        TypeError,
    ) as error:
        raise UsageError(f"The {what} {path} is not YAML: {error}") from error
    return YamlFile(path=path, document=document, marks=marks)


def reject(path: Path, mistakes: Iterable[Mistake]) -> None:
    """Raise UsageError with one line per mistake, in file order, if there are any."""
    ordered = sorted(mistakes, key=lambda each: (each.line, each.column))
    if ordered:
        lines = (f"{path}:{each.line}:{each.column}: {each.message}" for each in ordered)
        raise UsageError("\n".join(lines))


def as_pairs(mapping: Mapping[Any, Any]) -> list[Any]:
    """Return a mapping of Kafka properties as KEY=VALUE texts.

    A list of values is joined with commas. Any other value is left for the caller to reject.
    """

    def pair(key: object, value: object) -> object:
        items: list[Any] = value if isinstance(value, list) else [value]
        is_plain = all(isinstance(item, str) for item in items)
        return f"{key}={','.join(items)}" if is_plain else {key: value}

    return [pair(key, value) for key, value in mapping.items()]


def nearest(word: str, words: Iterable[str]) -> str:
    """Return a "Did you mean …?" hint, or an empty string if no word is similar."""
    near = difflib.get_close_matches(word, [*words], n=1)
    return f" Did you mean {near[0]}?" if near else ""


def _nodes(node: Any) -> Iterator[Any]:  # noqa: ANN401 (PyYAML's node)
    if node is None:
        return
    yield node
    if node.id != "scalar":
        for child in chain.from_iterable(node.value) if node.id == "mapping" else node.value:
            yield from _nodes(child)


def _duplicate_keys(node: Any) -> Iterator[Mistake]:  # noqa: ANN401 (PyYAML's node)
    """Yield the keys that a mapping repeats, of which PyYAML would keep the last."""
    first_lines: dict[str, int] = {}
    for key, _ in node.value if node.id == "mapping" else ():
        if key.id != "scalar" or key.tag == f"{_TAG}merge":
            continue
        name, line = key.value.replace("_", "-"), key.start_mark.line + 1
        if name in first_lines:
            message = f"{key.value} is already set on line {first_lines[name]}: remove one of them."
            yield Mistake(line=line, column=key.start_mark.column + 1, message=message)
        first_lines.setdefault(name, line)


def _keep_spelling(node: Any) -> None:  # noqa: ANN401 (PyYAML's node)
    """Read a number as text if YAML 1.1 would change it: 3.10 to 3.1, 010 to 8, 1:30 to 90."""
    is_number = node.id == "scalar" and node.tag in (f"{_TAG}int", f"{_TAG}float")
    if is_number and _CHANGED_NUMBER.fullmatch(node.value):
        node.tag = f"{_TAG}str"


def _keep_texts(node: Any, is_text: Callable[[str], bool]) -> None:  # noqa: ANN401 (PyYAML's node)
    """YAML 1.1 would read NO as false, 0x1F as 31, and 2027-01-05 as a date."""
    for key, value in node.value if node and node.id == "mapping" else ():
        if key.id == "scalar" and is_text(key.value) and value.tag != f"{_TAG}null":
            for each in _nodes(value):
                if each.id == "mapping" and key.value.endswith("config"):
                    _spell_as_kafka(each)
                elif each.id == "scalar" and each.value and each.tag in _GUESSED:
                    each.tag = f"{_TAG}str"
        elif key.value in ("<<", "exclude"):
            for each in value.value if value.id == "sequence" else [value]:
                _keep_texts(each, is_text)


def _spell_as_kafka(properties: Any) -> None:  # noqa: ANN401 (PyYAML's node)
    """Kafka accepts neither `off` nor 1_000. Only its ids and racks may be such text."""
    for name, value in properties.value:
        if value.tag == f"{_TAG}bool" and not str(name.value).endswith((".id", ".rack")):
            value.value = "true" if value.value.lower() in ("true", "yes", "on") else "false"
        elif value.tag == f"{_TAG}int":
            value.value = value.value.replace("_", "")


def _pasted_spaces(text: str, start: int = 0, end: int | None = None) -> Iterator[Mistake]:
    if match := _PASTED_SPACE.search(text[start:end]):
        lines, name = text[: start + match.end()].split("\n"), unicodedata.name(match[1], "space")
        message = f"Replace the {name.lower()} (U+{ord(match[1]):04X}) by an ordinary space."
        yield Mistake(line=len(lines), column=len(lines[-1]), message=message)


def _marks(node: Any, place: Place) -> Iterator[tuple[Place, tuple[int, int]]]:  # noqa: ANN401
    if node is None:
        return
    if place:
        yield place, (node.start_mark.line + 1, node.start_mark.column + 1)
    if node.id == "mapping":
        for key, value in node.value:
            inner = (*place, key.value)
            for found, mark in _marks(value, inner):
                # Point at the key, not its value, since the key may be the mistake.
                at = key.start_mark if found == inner else None
                yield found, (at.line + 1, at.column + 1) if at else mark
    elif node.id == "sequence":
        for number, value in enumerate(node.value):
            yield from _marks(value, (*place, number))

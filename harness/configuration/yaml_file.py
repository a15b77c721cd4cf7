"""Reads users' YAML files and reports mistakes by line and column."""

import difflib
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import chain
from pathlib import Path
from typing import Any

from harness.core.errors import UsageError

Place = tuple[str | int, ...]
"""The path of keys and list indexes to a value in a document."""
_TAG = "tag:yaml.org,2002:"
_CHANGED_NUMBER = re.compile(r"\d+\.\d+0|0\d+|.*:.*")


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


def read_yaml(path: Path, *, what: str) -> YamlFile:
    """Parse a file; raise UsageError if it is unreadable, not valid YAML or over a limit.

    `what` names the kind of file in errors, such as "scenario file".
    """
    import yaml

    from harness.provision.user_yaml import read_yaml_text

    text = read_yaml_text(path, what=what)
    try:
        loader = yaml.SafeLoader(text)
        root = loader.get_single_node()
        nodes = list(_nodes(root))
        reject(path, {mistake for node in nodes for mistake in _duplicate_keys(node)})
        for node in nodes:
            _keep_spelling(node)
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
        items = value if isinstance(value, list) else [value]
        if not all(isinstance(item, (str, int, float)) for item in items):
            return {key: value}
        texts = (str(item).lower() if isinstance(item, bool) else str(item) for item in items)
        return f"{key}={','.join(texts)}"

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

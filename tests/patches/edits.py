"""Read a file of Javassist edits to the classes of a Kafka release; see README.md."""

import tomllib
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.core.errors import UsageError

_IN_METHOD = ("before", "after")
_EXPRESSIONS = ("call", "read")
_MEMBERS = ("add_field", "add_method")
_KINDS = (*_IN_METHOD, *_EXPRESSIONS, *_MEMBERS)


@dataclass(frozen=True, slots=True, kw_only=True)
class Edit:
    """One change of a class. The fields are in the order that ApplyEdits.java reads.

    Attributes:
        subject: the method of a `call`, or the field of a `read`.
        matches: the number of places that it must change.
    """

    owner: str
    method: str
    kind: str
    subject: str
    code: str
    matches: int


@dataclass(frozen=True, slots=True, kw_only=True)
class EditFile:
    """The edits for one release. `bug` is the table that describes a seeded bug, if any."""

    kafka: str
    edits: tuple[Edit, ...]
    bug: Mapping[str, Any]


def read_edits(path: Path) -> EditFile:
    """Raise UsageError if the file cannot be read, or has an unknown or missing key."""
    try:
        document = tomllib.loads(path.read_text(encoding="utf-8-sig"))
    except (OSError, ValueError) as error:
        raise UsageError(f"Cannot read the edits in {path}: {error}.") from error
    if unknown := sorted(document.keys() - {"kafka", "edit", "bug"}):
        raise UsageError(f"{path} has the unknown key {unknown[0]}.")
    kafka, tables = document.get("kafka"), document.get("edit")
    if not isinstance(kafka, str):
        raise UsageError(f'{path} must name its release, as in kafka = "4.4.0".')
    if not (tables and isinstance(tables, list) and all(isinstance(t, dict) for t in tables)):
        raise UsageError(f"{path} has no [[edit]] table.")
    edits = (_edit(table, f"Edit {number} of {path}") for number, table in enumerate(tables, 1))
    return EditFile(kafka=kafka, edits=tuple(edits), bug=document.get("bug", {}))


def _edit(table: Mapping[str, Any], where: str) -> Edit:
    kinds = [kind for kind in _KINDS if kind in table]
    if len(kinds) != 1:
        raise UsageError(f"{where} needs exactly one of {', '.join(_KINDS)}.")
    (kind,) = kinds
    keys = ["class", kind]
    keys += ["method"] if kind not in _MEMBERS else []
    keys += ["with"] if kind in _EXPRESSIONS else []
    if unknown := sorted(table.keys() - {*keys, "matches"}):
        raise UsageError(f"{where} cannot have {unknown[0]} beside {kind}.")
    for key in keys:
        if not isinstance(table.get(key), str) or "\0" in table[key]:
            raise UsageError(f"{where} needs {key}, as a string.")
    matches = table.get("matches", 1)
    if type(matches) is not int or matches < 1:
        raise UsageError(f"{where} has matches = {matches!r}: it must be 1 or more.")
    return Edit(
        owner=table["class"],
        method=table.get("method", ""),
        kind=kind,
        subject=table[kind] if kind in _EXPRESSIONS else "",
        code=table["with" if kind in _EXPRESSIONS else kind],
        matches=matches,
    )

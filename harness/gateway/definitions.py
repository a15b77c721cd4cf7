"""Kafka's own definitions of its messages, which are JSON files in the kafka-clients jar.

Source: clients/src/main/resources/common/message/README.md in Kafka.
"""

import json
import re
import zipfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Literal

Side = Literal["request", "response"]
Definition = Mapping[str, Any]

_LAST_VERSION = 2**15 - 1


@dataclass(frozen=True, slots=True, kw_only=True)
class Field:
    """A field in one version of a message.

    Attributes:
        type: a primitive type, such as `int32`; for an array, that of its elements.
        entity: its `entityType`, such as `topicName`.
        fields: those of a structure.
    """

    name: str
    type: str
    is_array: bool = False
    is_nullable: bool = False
    is_flexible: bool = False
    tag: int | None = None
    default: str = ""
    entity: str = ""
    fields: tuple["Field", ...] | None = None


def read_jar(jar: Path) -> Iterator[Definition]:
    with zipfile.ZipFile(jar) as archive:
        for name in sorted(archive.namelist()):
            if re.fullmatch(r"common/message/\w+(Request|Response)\.json", name):
                text = re.sub(r"(?m)^\s*//.*$", "", archive.read(name).decode())
                yield json.loads(text, strict=False, object_hook=_without_prose)


def _without_prose(entry: dict[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in entry.items() if key != "about"}


class Definitions:
    """The definitions of several releases, newest first. Kafka 4 has dropped the oldest versions.

    Attributes:
        names: the name of each API, by key.
    """

    def __init__(self, definitions: Sequence[Definition]) -> None:
        self.names: dict[int, str] = {}
        self._versions: dict[int, dict[int, dict[str, Definition]]] = {}
        by_name: dict[str, list[Definition]] = {}
        for each in definitions:
            by_name.setdefault(each["name"], []).append(each)
        for name in (name.removesuffix("Request") for name in by_name if name.endswith("Request")):
            for request, response in zip(
                by_name[f"{name}Request"], by_name[f"{name}Response"], strict=True
            ):
                self.names.setdefault(request["apiKey"], name)
                valid = _versions(request["validVersions"])
                # An unstable version may have another layout once it is released.
                for version in valid[:-1] if request.get("latestVersionUnstable") else valid:
                    own = self._versions.setdefault(request["apiKey"], {})
                    own.setdefault(version, {"request": request, "response": response})
        self.keys = {name: key for key, name in self.names.items()}

    def versions(self, api_key: int) -> range:
        own = self._versions.get(api_key)
        return range(min(own), max(own) + 1) if own else range(0)

    def message(self, api_key: int, version: int, side: Side) -> Field:
        """Return a message as a structure. Raises KeyError for an unknown API or version."""
        definition = self._versions[api_key][version][side]
        common = {each["name"]: each["fields"] for each in definition.get("commonStructs", ())}
        is_flexible = version in _versions(definition["flexibleVersions"])

        def fields_of(entries: Sequence[Definition]) -> tuple[Field, ...]:
            return tuple(field_of(e) for e in entries if version in _versions(e["versions"]))

        def field_of(entry: Definition) -> Field:
            def applies(key: str, otherwise: str = "none") -> bool:
                return version in _versions(entry.get(key, otherwise))

            kind = entry["type"].removeprefix("[]")
            inner = entry.get("fields", common.get(kind))
            return Field(
                name=entry["name"],
                type=kind,
                is_array=kind != entry["type"],
                is_nullable=applies("nullableVersions"),
                is_flexible=is_flexible and applies("flexibleVersions", "0+"),
                tag=int(entry["tag"]) if applies("taggedVersions") else None,
                default=str(entry.get("default", "")).lower(),
                entity=entry.get("entityType", ""),
                fields=None if inner is None else fields_of(inner),
            )

        fields = fields_of(definition["fields"])
        return Field(name=definition["name"], type="", is_flexible=is_flexible, fields=fields)


def _versions(text: str) -> range:
    if text == "none":
        return range(0)
    first, _, last = text.replace("+", f"-{_LAST_VERSION}").partition("-")
    return range(int(first), int(last or first) + 1)

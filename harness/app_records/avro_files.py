"""Makes one Avro schema of a file and of the named types that other files define."""

import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from fastavro.const import AVRO_TYPES, NAMED_TYPES
from fastavro.schema import schema_name

from harness.app_records.avro_idl import parse_idl
from harness.app_records.schema_files import files_near, parse_json
from harness.app_records.templates import read_text
from harness.core.errors import UsageError

MALFORMED = (ValueError, TypeError, LookupError, ArithmeticError, AttributeError, RecursionError)

_SUFFIXES = (".avsc", ".avdl", ".avpr")


@dataclass(frozen=True, slots=True)
class _Definition:
    """`namespace` is the one that the type inherits where it is defined."""

    schema: Any
    namespace: str
    file: Path


class AvroFile:
    """Methods raise UsageError, or one of MALFORMED.

    Attributes:
        is_bundle: it has several definitions, and may or may not be meant as their union.
        used: the text of each type that `inlined` has looked up, by full name.
    """

    def __init__(self, path: Path, text: str) -> None:
        self._path, document = path, _document(path, text)
        self._is_protocol = _is_protocol(document)
        self._namespace = document.get("namespace", "") if self._is_protocol else ""
        self._main = document.get("schema") if self._is_protocol else document
        self._own = dict(_definitions(document, "", path))
        self._known = _with_imports(document, path, {path.resolve()})
        self.is_bundle = isinstance(document, list) and all(map(_is_named, document))
        self.used: dict[str, Any] = {}

    def root(self, name: str) -> Any:  # noqa: ANN401 (JSON)
        """Return the schema of the records. In a protocol, it is the one that no other contains."""
        main = self._main
        if not name and main:
            return main[0] if self.is_bundle and len(main) == 1 else main
        branches = [b for b in main if isinstance(b, str)] if isinstance(main, list) else []
        names = [*self._own, *branches]
        if name:
            chosen = [each for each in names if name in (each, each.rpartition(".")[2])]
        else:
            records = [each for each in names if "fields" in self._own[each].schema]
            parts = {part for each in records for part in self._parts(each)}
            chosen = [each for each in records if each not in parts]
        if len(chosen) != 1:
            raise self.choice(names)
        return chosen[0]

    def choice(self, names: list[str] | None = None, otherwise: str = "") -> UsageError:
        listed = ", ".join(names or self._own) or "it defines no type"
        return UsageError(f"Write {self._path.name}#NAME with one of: {listed}.{otherwise}")

    def inlined(self, schema: Any) -> Any:  # noqa: ANN401 (JSON)
        """Put the definition of each named type where it is first used, as a registry needs it."""
        if isinstance(schema, str) and schema in self._own:
            return self._defined(schema, "", {})
        return self._inline(schema, self._namespace, {}, outer="")

    def _parts(self, name: str) -> set[str]:
        self._defined(name, "", defined := dict[str, Any]())
        return set(defined) - {name}

    def _inline(self, schema: Any, namespace: str, defined: dict[str, Any], outer: str) -> Any:  # noqa: ANN401 (JSON)
        """Names are relative to `namespace`. In the result, the enclosing one is `outer`."""
        if isinstance(schema, list):
            return [self._inline(each, namespace, defined, outer) for each in schema]
        kind = _kind(schema)
        if kind not in AVRO_TYPES:
            name = schema_name({"name": kind}, namespace)[1]
            if name not in defined:
                return self._defined(name, outer, defined)
            return kind if namespace == outer else name
        if _is_named(schema):
            inner, name = schema_name(schema, namespace)
            if name in defined:
                if _content(defined[name]) != _content(schema):
                    raise ValueError(f"it has two different definitions of {name}")
                return name
            defined[name] = schema
            if schema_name(schema, outer)[1] != name:
                schema = {**schema, "namespace": inner}
            namespace = outer = inner
        if isinstance(schema, str):
            return schema
        parts = {
            key: self._inline(schema[key], namespace, defined, outer)
            for key in ("items", "values")
            if key in schema and kind in ("array", "map")
        }
        if kind in ("record", "error"):
            parts["fields"] = [
                {**field, "type": self._inline(field["type"], namespace, defined, outer)}
                for field in schema["fields"]
            ]
        return {**schema, **parts}

    def _defined(self, name: str, outer: str, defined: dict[str, Any]) -> Any:  # noqa: ANN401 (JSON)
        if name not in self._known:
            self._known |= self._nearest(name)
        definition = self._known[name]
        self.used[name] = definition.schema
        return self._inline(definition.schema, definition.namespace, defined, outer)

    def _nearest(self, name: str) -> dict[str, _Definition]:
        """Return the nearest definition of a type, with what its file imports."""
        for files in files_near(self._path, _SUFFIXES):
            defining = [types for types in (_types_in(f, name) for f in files) if name in types]
            for first, other in ((defining[0][name], types[name]) for types in defining):
                if _content(first.schema) != _content(other.schema):
                    raise UsageError(
                        f"{first.file} and {other.file} define {name} differently: put the right "
                        f"one, and no other, beside {self._path.name}."
                    )
            if defining:
                return defining[0] | self._known
        raise UsageError(
            f"{self._path.name} uses the type {name}, which no .avsc, .avdl or .avpr file in or "
            f"near {self._path.parent} defines: put its file there."
        )


def _types_in(path: Path, name: str) -> dict[str, _Definition]:
    """Return nothing for a file that is broken, or cannot have the type `name`."""
    with suppress(UsageError, *MALFORMED):
        if name.rpartition(".")[2] in (text := read_text(str(path), path.name)):
            return _with_imports(_document(path, text), path, {path.resolve()})
    return {}


def _document(path: Path, text: str) -> Any:  # noqa: ANN401 (JSON)
    return parse_idl(text) if path.suffix.lower() == ".avdl" else parse_json(text)


def _with_imports(document: Any, path: Path, seen: set[Path]) -> dict[str, _Definition]:  # noqa: ANN401 (JSON)
    """An import that is not a file is on Java's class path, so its types are looked for later."""
    types: dict[str, _Definition] = {}
    for name in document.get("imports", ()) if _is_protocol(document) else ():
        if (file := (path.parent / name).resolve()).is_file() and file not in seen:
            seen.add(file)
            try:
                types |= _with_imports(_document(file, read_text(str(file), name)), file, seen)
            except ValueError as error:
                raise ValueError(f"in {name}, {error}") from error
    return types | dict(_definitions(document, "", path))


def _definitions(schema: Any, namespace: str, file: Path) -> Iterator[tuple[str, _Definition]]:  # noqa: ANN401 (JSON)
    """Yield the named types in a schema, a protocol or a field, at any depth."""
    if _is_protocol(schema):
        schema, namespace = schema["types"], schema.get("namespace", "")
    if _is_named(schema):
        inner, name = schema_name(schema, namespace)
        yield name, _Definition(schema, namespace, file)
        schema, namespace = [field["type"] for field in schema.get("fields", ())], inner
    if isinstance(schema, dict):
        schema = [schema.get("items"), schema.get("values")]
    for each in schema if isinstance(schema, list) else ():
        yield from _definitions(each, namespace, file)


def _kind(schema: object) -> str:
    if not isinstance(kind := schema["type"] if isinstance(schema, dict) else schema, str):
        raise TypeError(f"{json.dumps(kind)} is not the name of a type")
    return kind


def _is_protocol(document: object) -> bool:
    return isinstance(document, dict) and "types" in document and "type" not in document


def _is_named(schema: object) -> bool:
    return isinstance(schema, dict) and str(schema.get("type")) in NAMED_TYPES and "name" in schema


def _content(schema: Mapping[str, Any]) -> dict[str, Any]:
    return {key: schema[key] for key in schema if key not in ("name", "namespace", "doc")}

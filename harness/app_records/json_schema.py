"""Checks JSON records against a JSON Schema."""

import json
import posixpath
from collections.abc import Callable, Iterator
from contextlib import suppress
from decimal import Decimal
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlsplit
from urllib.request import url2pathname

from jsonschema import Draft7Validator
from jsonschema.exceptions import SchemaError, best_match
from jsonschema.validators import extend, validator_for
from referencing import Registry, Resource
from referencing.exceptions import Unresolvable
from referencing.jsonschema import DRAFT7, specification_with

from harness.app_records import avro
from harness.app_records.registry import register_text
from harness.app_records.schema import Schema, Source, Undecodable, limited_work, misfit, spend
from harness.app_records.schema_files import files_near, parse_json, read_schema
from harness.app_records.templates import read_text
from harness.core.errors import UsageError

_DRAFT = "http://json-schema.org/draft-07/schema#"
"""Confluent's default. Apicurio recognises a JSON Schema only if it names its draft."""
_SHAPES = ("type", "properties", "required", "$ref", "allOf", "anyOf", "oneOf", "enum", "const")
"""A document with none of these keywords is not meant as the schema of a record."""
_ALLOWS_ALL = "has no keyword such as type or properties, so every record would fit"
_LIBRARIES = ("definitions", "$defs", "components/schemas")
"""Where a document has schemas by name. The last is that of OpenAPI and AsyncAPI."""
_NOT_BUNDLED = ("definitions", "$defs", "$id", "id", "$schema", "$anchor")
_AVRO_TYPES = ("record", "enum", "fixed")
_REFERENCES = ("$ref", "$dynamicRef", "$recursiveRef")
_STEPS_PER_REFERENCE = 5


class JsonSchema:
    """Implements `harness.app_records.schema.Schema`. The document has no outside references."""

    def __init__(self, document: dict[str, Any], path: Path, source: Source) -> None:
        self._path, self.source = path, source
        kind = validator_for(document, default=Draft7Validator)
        kind.check_schema(document)
        counted = {k: _counted(v) for k, v in kind.VALIDATORS.items() if k in _REFERENCES}
        # A reference to a schema with `$schema` would return to the validator that does not count.
        bare = {keyword: value for keyword, value in document.items() if keyword != "$schema"}
        # Without a registry of its own, the validator would download references.
        self._validator = extend(kind, counted)(bare, registry=Registry())

    def encode(self, text: bytes) -> bytes:
        refusal = (
            f"The references of {self._path.name} expand beyond the size limit for one record: "
            "simplify the schemas that allOf, anyOf and oneOf repeat."
        )
        with limited_work(text, refusal=refusal):
            try:
                error = best_match(self._validator.iter_errors(json.loads(text)))
            except (Unresolvable, RecursionError) as cause:
                raise UsageError(f"{self._path} has a $ref that leads to no schema.") from cause
        if error:
            field = ".".join(map(str, error.absolute_path))
            raise misfit(
                self._path, f"in the field {field}, {error.message}" if field else error.message
            )
        return text

    def decode(self, content: bytes) -> object:
        return decode(content)

    def field_names(self) -> list[str]:
        """A record may have fields that its schema does not name."""
        return []

    def register(self, topic: str, _text: bytes, client: Any) -> bytes:  # noqa: ANN401 (confluent-kafka's)
        return register_text(topic, self.source, client)


def _counted(follow: Callable[..., object]) -> Callable[..., object]:
    def follow_counted(*arguments: object) -> object:
        spend(_STEPS_PER_REFERENCE)
        return follow(*arguments)

    return follow_counted


def decode(content: bytes) -> object:
    """Return a JSON record, with its fractions as `Decimal`, or raise Undecodable."""
    try:
        return json.loads(content, parse_float=Decimal)
    except (ValueError, RecursionError) as error:
        raise Undecodable from error


class _Files:
    """A document and the files that it refers to. Nothing is downloaded."""

    def __init__(self, document: dict[str, Any], path: Path) -> None:
        self._path, self._draft = path, document.get("$schema", _DRAFT)
        self._specification = specification_with(self._draft, default=DRAFT7)
        self._root = self._specification.create_resource(document)
        self._documents = {path.resolve(): document}
        self.imports: dict[str, list[str]] = {}

    def self_contained(self, pointer: str) -> dict[str, Any]:
        """Return the schema at a pointer, with a copy of all that it uses. Call it only once."""
        registry: Any = Registry(retrieve=self._retrieve)  # type: ignore[call-arg]  # an alias of attrs
        uri = self._path.absolute().as_uri()
        resolver = registry.with_resource(uri, self._root).resolver(uri)
        root = resolver.in_subresource(self._root).lookup(f"#{pointer}")
        if pointer and not any(keyword in root.contents for keyword in _SHAPES):
            raise ValueError(f"#{pointer} {_ALLOWS_ALL}")
        used = list(self._used(root.contents, root.resolver, set()))
        if not pointer and len(self._documents) == 1:
            return {"$schema": self._draft, **root.contents}
        parts = {id(target): target for _, target in used if target is not None}
        names = {key: f"part{number}" for number, key in enumerate(parts)}
        for schema, target in used:
            for keyword in _NOT_BUNDLED:
                schema.pop(keyword, None)
            if target is not None:
                schema["$ref"] = f"#/definitions/{names[id(target)]}"
        definitions = {names[key]: part for key, part in parts.items()}
        return {"$schema": self._draft, **root.contents, "definitions": definitions}

    def _used(self, schema: Any, resolver: Any, seen: set[int]) -> Iterator[tuple[Any, Any]]:  # noqa: ANN401 (JSON)
        """Yield each subschema that validation can reach, with the target of its `$ref`."""
        if not isinstance(schema, dict) or id(schema) in seen:
            return
        seen.add(id(schema))
        reference = schema.get("$ref")
        is_followed = reference is not None and urlsplit(reference).hostname != "json-schema.org"
        target = resolver.lookup(reference) if is_followed else None
        yield schema, target and target.contents
        if target:
            yield from self._used(target.contents, target.resolver, seen)
        own = {keyword: schema[keyword] for keyword in schema if keyword not in _NOT_BUNDLED}
        for part in self._specification.subresources_of(own):
            if isinstance(part, dict):
                inner = resolver.in_subresource(self._specification.create_resource(part))
                yield from self._used(part, inner, seen)

    def _retrieve(self, uri: str) -> Resource[Any]:
        file = next(each for each in self._candidates(uri) if each.is_file()).resolve()
        if file not in self._documents:
            self._documents[file] = parse_json(read_schema(file))
            name = posixpath.relpath(file, self._path.parent.resolve())
            self.imports[name] = self.imports[uri] = [json.dumps(self._documents[file])]
        return self._specification.create_resource(self._documents[file])

    def _candidates(self, uri: str) -> Iterator[Path]:
        """Yield the file at the URI's path relative to the root's `$id`, or with it as `$id`."""
        parts, base = urlsplit(uri), urlsplit(self._root.id() or "")
        if parts.scheme == "file":
            yield Path(url2pathname(parts.path))
            return
        if parts[:2] == base[:2]:
            relative = posixpath.relpath(f"/{parts.path}", f"/{posixpath.dirname(base.path)}")
            yield self._path.parent / url2pathname(relative)
        for file in (each for files in files_near(self._path, (".json",)) for each in files):
            with suppress(UsageError, ValueError, AttributeError):
                text = read_text(str(file), file.name)
                if (
                    uri in text
                    and self._specification.create_resource(parse_json(text)).id() == uri
                ):
                    yield file


def _pointer(document: dict[str, Any], path: Path, name: str) -> str:
    """Return the JSON pointer to the schema of the records, or raise UsageError."""
    pointers: dict[str, str] = {}
    for library in _LIBRARIES:
        schemas: Any = document
        for key in library.split("/"):
            schemas = schemas.get(key, {}) if isinstance(schemas, dict) else {}
        pointers |= {each: f"/{library}/{quote(each)}" for each in schemas}
    if name.startswith("/") or name in pointers:
        return pointers.get(name, name)
    has_shape = any(keyword in document for keyword in _SHAPES)
    if name in ("", document.get("title")) and (
        has_shape or ("$schema" in document and not pointers)
    ):
        return ""
    if pointers:
        raise UsageError(f"Write {path.name}#NAME with one of: {', '.join(pointers)}.")
    if has_shape:
        raise UsageError(f"{path.name} has no definition {name}: leave out #{name}.")
    raise ValueError(f"it {_ALLOWS_ALL}")


def load(path: Path, text: str, name: str) -> Schema:
    """Some projects keep Avro schemas in .json files."""
    try:
        document = parse_json(text)
        if (
            not isinstance(document, dict)
            or document.get("type") in _AVRO_TYPES
            or ("protocol" in document and "types" in document)
        ):
            return avro.load(path, text, name)
        pointer, written = _pointer(document, path, name), json.dumps(document)
        files = _Files(document, path)
        whole = files.self_contained(pointer)
        texts = [*([] if pointer else [written]), json.dumps(whole)]
        return JsonSchema(whole, path, Source(kind="JSON", texts=texts, imports=files.imports))
    except Unresolvable as error:
        raise UsageError(
            f"{path} refers to {error.ref}, which is not a schema in a file near it. Nothing is "
            "downloaded: save that schema beside the file."
        ) from error
    except (ValueError, TypeError, AttributeError, RecursionError, SchemaError) as error:
        reason = getattr(error, "message", error)
        raise UsageError(f"{path} is not a JSON Schema: {reason}.") from error

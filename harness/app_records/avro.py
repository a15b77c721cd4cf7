"""Encodes JSON records as Avro. Both plain JSON and Avro's JSON encoding of unions are accepted."""

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import date, datetime, time
from decimal import Decimal
from io import BytesIO
from pathlib import Path
from typing import Any
from uuid import UUID

import fastavro
from confluent_kafka.schema_registry.avro import AvroSerializer
from fastavro.schema import SchemaParseException, UnknownType
from fastavro.validation import validate

from harness.app_records.registry import PREFIX_BYTES, SERIALIZER_CONFIG
from harness.app_records.schema import Source, misfit
from harness.app_records.templates import read_text
from harness.core.errors import UsageError

_FROM_TEXT: Mapping[str, Callable[[str], object]] = {
    "timestamp": datetime.fromisoformat, "local": datetime.fromisoformat,
    "date": date.fromisoformat, "time": time.fromisoformat, "uuid": UUID,
}  # fmt: skip
"""By the first word of the logical type."""
_NAMED = ("record", "enum", "fixed")
_MALFORMED = (ValueError, TypeError, LookupError, ArithmeticError, EOFError, AttributeError)


class AvroSchema:
    """Implements `harness.app_records.schema.Schema`. The `references` define named types."""

    def __init__(self, document: Any, path: Path = Path(), references: Sequence[Any] = ()) -> None:  # noqa: ANN401 (JSON)
        self._document, self._path = document, path
        self.source = Source(kind="AVRO", texts=[json.dumps(document)])
        self._named: dict[str, Any] = {}
        for each in (*references, document):
            self._parsed = fastavro.parse_schema(each, self._named)

    def encode(self, text: bytes) -> bytes:
        fastavro.schemaless_writer(buffer := BytesIO(), self._parsed, self._datum(text))
        return buffer.getvalue()

    def decode(self, content: bytes) -> bytes:
        with suppress(*_MALFORMED, MemoryError):
            datum = fastavro.schemaless_reader(BytesIO(content), self._parsed)
            return json.dumps(datum, default=str).encode()
        return b""

    def register(self, text: bytes, client: Any, context: Any) -> bytes:  # noqa: ANN401 (confluent-kafka's)
        serialize: Any = AvroSerializer(client, json.dumps(self._document), conf=SERIALIZER_CONFIG)
        return bytes(serialize(self._datum(text), context)[:PREFIX_BYTES])

    def _datum(self, text: bytes) -> Any:  # noqa: ANN401 (any Avro value)
        return self._convert(json.loads(text), self._parsed, "")

    def _convert(self, value: Any, schema: Any, field: str) -> Any:  # noqa: ANN401 (JSON)
        if isinstance(schema, list):
            return self._union(value, schema, field)
        if isinstance(schema, str):
            schema = self._named.get(schema, {"type": schema})
        kind = schema["type"]
        if kind == "record" and isinstance(value, dict):
            return dict(self._fields(value, schema, field and f"{field}."))
        if kind == "array" and isinstance(value, list):
            return [self._convert(v, schema["items"], f"{field}[{n}]") for n, v in enumerate(value)]
        if kind == "map" and isinstance(value, dict):
            return {k: self._convert(v, schema["values"], f"{field}.{k}") for k, v in value.items()}
        with suppress(*_MALFORMED):
            datum = _scalar(value, schema)
            if kind not in ("record", "array", "map") and validate(
                datum, schema, raise_errors=False
            ):
                return datum
        expected = " or ".join(schema.get("symbols", ())) or schema.get("logicalType", kind)
        subject = f"the field {field}" if field else "the record"
        raise misfit(self._path, f"{subject} is {json.dumps(value)}, but must be {expected}")

    def _fields(self, value: Mapping[str, Any], schema: Any, prefix: str) -> Iterator[Any]:  # noqa: ANN401 (JSON)
        fields = {each["name"]: each for each in schema["fields"]}
        for name in (name for name in value if name not in fields):
            known = ", ".join(fields)
            raise misfit(self._path, f"it has no field {prefix}{name}, but only {known}")
        for name, field in fields.items():
            is_nullable = isinstance(field["type"], list) and "null" in field["type"]
            if name in value:
                yield name, self._convert(value[name], field["type"], prefix + name)
            elif "default" not in field and not is_nullable:
                raise misfit(self._path, f"the field {prefix}{name} is missing")

    def _union(self, value: Any, branches: Sequence[Any], field: str) -> Any:  # noqa: ANN401 (JSON)
        names = [b if isinstance(b, str) else b.get("name", b["type"]) for b in branches]
        for name, branch in zip(names, branches, strict=True):
            if isinstance(value, dict) and list(value) in ([name], [name.rpartition(".")[2]]):
                datum = self._convert(next(iter(value.values())), branch, field)
                return (name, datum) if name in self._named else datum
        # The error of the last branch is reported, and that of null would say the least.
        *others, last = sorted(branches, key=lambda branch: branch != "null")
        for branch in others:
            with suppress(UsageError):
                return self._convert(value, branch, field)
        return self._convert(value, last, field)


def _scalar(value: object, schema: Mapping[str, Any]) -> object:
    logical, is_binary = schema.get("logicalType", ""), schema["type"] in ("bytes", "fixed")
    if logical == "decimal":
        return Decimal(str(value))
    if not isinstance(value, str):
        return value
    if is_binary:
        return (
            UUID(value).bytes
            if logical == "uuid" or (schema.get("size"), len(value)) == (16, 36)
            else value.encode()
        )
    return _FROM_TEXT.get(logical.partition("-")[0], str)(value)


def load(path: Path, text: str, name: str) -> AvroSchema:
    """Types that the file does not define are taken from the .avsc files beside it."""
    try:
        document = json.loads(text)
        known = {**_types_beside(path), **dict(_definitions(document))}
        if name or isinstance(document, list):
            own = [full for full, _ in _definitions(document)]
            chosen = [full for full in own if name in ("", full, full.rpartition(".")[2])]
            if len(chosen) != 1:
                raise UsageError(f"Write {path.name}#NAME with one of: {', '.join(own)}.")
            document = chosen[0]
        imports = {full: [json.dumps(definition)] for full, definition in known.items()}
        schema = AvroSchema(_inlined(document, known, ""), path)
        texts = [*imports.get(str(document), [text]), *schema.source.texts]
        schema.source = Source(kind="AVRO", texts=texts, imports=imports)
    except UnknownType as error:
        raise UsageError(f"No .avsc file in {path.parent} defines the type {error}.") from error
    except (*_MALFORMED, SchemaParseException, RecursionError) as error:
        raise UsageError(f"{path} is not an Avro schema: {error}.") from error
    return schema


def _types_beside(path: Path) -> dict[str, Any]:
    types: dict[str, Any] = {}
    for other in sorted(path.parent.glob("*.avsc")):
        with suppress(UsageError, *_MALFORMED):
            types.update(_definitions(json.loads(read_text(str(other), other.name))))
    return types


def _full_name(name: str, namespace: str) -> str:
    return name if "." in name or not namespace else f"{namespace}.{name}"


def _definitions(document: Any) -> Iterator[tuple[str, Any]]:  # noqa: ANN401 (JSON)
    for each in document if isinstance(document, list) else [document]:
        if isinstance(each, dict) and each.get("type") in _NAMED:
            yield _full_name(each["name"], each.get("namespace", "")), each


def _inlined(schema: Any, unused: dict[str, Any], namespace: str) -> Any:  # noqa: ANN401 (JSON)
    """Put the definition of each named type where it is first used, as a registry needs it."""
    if isinstance(schema, list):
        return [_inlined(each, unused, namespace) for each in schema]
    if isinstance(schema, str):
        definition = unused.get(_full_name(schema, namespace))
        return _inlined(definition, unused, "") if definition else schema
    if schema.get("type") in _NAMED:
        name = _full_name(schema["name"], schema.get("namespace", namespace))
        unused.pop(name, None)
        namespace = name.rpartition(".")[0]
    nested = ("type", "fields", "items", "values")
    return {k: _inlined(v, unused, namespace) if k in nested else v for k, v in schema.items()}

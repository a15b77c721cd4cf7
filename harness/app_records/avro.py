"""Encodes JSON records as Avro. Both plain JSON and Avro's JSON encoding are accepted.

fastavro writes and reads the bytes. Its own JSON reader takes no plain JSON, and forgets the
branch of a union.
"""

import json
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from io import BytesIO
from pathlib import Path
from typing import Any
from uuid import UUID

import fastavro
from fastavro.schema import SchemaParseException, UnknownType
from fastavro.validation import validate

from harness.app_records.avro_files import MALFORMED, AvroFile
from harness.app_records.registry import register_text
from harness.app_records.schema import Source, Undecodable, limited_work, misfit, spend
from harness.core.errors import UsageError
from harness.core.support.input_limits import MAX_SCHEMA_STEPS

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_TIMESTAMP = re.compile(r"(local-)?timestamp-(millis|micros|nanos)")
_PER_SECOND = {"millis": 10**3, "micros": 10**6, "nanos": 10**9}
_FROM_TEXT: Mapping[str, Callable[[str], object]] = {
    "date": date.fromisoformat,
    "time-millis": time.fromisoformat,
    "time-micros": time.fromisoformat,
}
_RECORDS = ("record", "error")
_LAST_RESORTS = ("double", "float", "null")
"""Branches that lose precision, or whose error would say the least."""
_CHARS_PER_STEP = 100

_Defaults = tuple[tuple[str, str], ...]
"""The records and fields whose defaults contain a value; empty for a value of the template."""


class AvroSchema:
    """Implements `harness.app_records.schema.Schema`. The `references` define named types.

    Attributes:
        without_branch: the error for a record that does not name its branch, if it must.
    """

    def __init__(self, document: Any, path: Path = Path(), references: Sequence[Any] = ()) -> None:  # noqa: ANN401 (JSON)
        self._path, self.source = path, Source(kind="AVRO", texts=[json.dumps(document)])
        self.without_branch: UsageError | None = None
        self._parsed, self._named = _parsed([*references, document])
        plain = json.loads(
            json.dumps([*references, document]),
            object_hook=lambda each: {k: v for k, v in each.items() if k != "logicalType"},
        )
        self._without_logical_types = _parsed(plain)[0]

    def encode(self, text: bytes) -> bytes:
        value = json.loads(text, parse_float=Decimal)
        if self.without_branch and self._named_branch(value, self._parsed) is None:
            raise self.without_branch
        refusal = (
            f"The defaults and unions of {self._path.name} expand a record beyond the size limit "
            f"of {MAX_SCHEMA_STEPS:,} values, or nest it too deeply: give those fields smaller "
            "values in the template, and name the branches of its unions."
        )
        with limited_work(text, refusal=refusal):
            datum = self._convert(value, self._parsed, "", ())
        fastavro.schemaless_writer(buffer := BytesIO(), self._parsed, datum)
        return buffer.getvalue()

    def decode(self, content: bytes) -> object:
        # Python has no date for some valid timestamps, such as Long.MAX_VALUE.
        for schema in (self._parsed, self._without_logical_types):
            with suppress(*MALFORMED, EOFError, MemoryError):
                return fastavro.schemaless_reader(BytesIO(content), schema)
        raise Undecodable

    def field_names(self) -> list[str]:
        is_record = isinstance(self._parsed, dict)
        return [field["name"] for field in self._parsed.get("fields", ())] if is_record else []

    def register(self, topic: str, _text: bytes, client: Any) -> bytes:  # noqa: ANN401 (confluent-kafka's)
        return register_text(topic, self.source, client)

    def _convert(self, value: Any, schema: Any, field: str, defaults: _Defaults) -> Any:  # noqa: ANN401 (JSON)
        def part(value: object, schema: object, field: str) -> object:
            return self._convert(value, schema, field, defaults)

        spend(1 + (len(field) + (len(value) if isinstance(value, str) else 0)) // _CHARS_PER_STEP)
        if isinstance(schema, list):
            return self._union(value, schema, field, defaults)
        schema = self._definition(schema)
        kind = schema["type"]
        if kind in _RECORDS and isinstance(value, dict):
            return dict(self._fields(value, schema, field and f"{field}.", defaults))
        if kind == "array" and isinstance(value, list):
            return [part(v, schema["items"], f"{field}[{n}]") for n, v in enumerate(value)]
        if kind == "map" and isinstance(value, dict):
            return {k: part(v, schema["values"], f"{field}.{k}") for k, v in value.items()}
        with suppress(*MALFORMED):
            datum = _scalar(value, schema, is_default=bool(defaults))
            if not isinstance(value, list | dict) and validate(datum, schema, raise_errors=False):
                return datum
        subject = f"the field {field}" if field else "the record"
        shown = json.dumps(value, default=float)
        raise misfit(self._path, f"{subject} is {shown}, but must be {_expected(schema)}")

    def _fields(self, value: Any, schema: Any, prefix: str, defaults: _Defaults) -> Iterator[Any]:  # noqa: ANN401 (JSON)
        fields = {each["name"]: each for each in schema["fields"]}
        for name in (name for name in value if name not in fields):
            known = ", ".join(fields)
            raise misfit(self._path, f"it has no field {prefix}{name}, but only {known}")
        for name, field in fields.items():
            kind, is_given = field["type"], name in value
            is_nullable = isinstance(kind, list) and "null" in map(_branch_name, kind)
            if not (is_given or is_nullable or "default" in field):
                raise misfit(self._path, f"the field {prefix}{name} is missing")
            own = value[name] if is_given else field.get("default")
            path = prefix + name if is_given else f"{prefix}{name} (by its default)"
            if not is_given and (schema["name"], name) in defaults:
                raise UsageError(
                    f"The default of {schema['name']}.{name} in {self._path.name} contains itself, "
                    "so it never ends: correct it, or make the field a union with null."
                )
            inner = defaults if is_given else (*defaults, (schema["name"], name))
            yield name, self._convert(own, kind, path, inner)

    def _union(self, value: Any, branches: Any, field: str, defaults: _Defaults) -> Any:  # noqa: ANN401 (JSON)
        """Return the name of the branch and its datum, which is fastavro's notation."""
        is_default = bool(defaults)
        if not is_default and (named := self._named_branch(value, branches)) is not None:
            return _branch_name(named), self._convert(next(iter(value.values())), named, field, ())
        fitting, errors = list[tuple[Any, Any]](), []
        for branch in branches if is_default else sorted(branches, key=_rank):
            if fitting and self._definition(branch)["type"] not in _RECORDS:
                continue
            try:
                fitting.append((branch, self._convert(value, branch, field, defaults)))
            except UsageError as error:
                errors.append(error)
        if not fitting:
            raise errors[0] if errors else misfit(self._path, f"the union {field} has no branch")
        records = [_branch_name(b) for b, _ in fitting if self._definition(b)["type"] in _RECORDS]
        if records[1:] and not is_default:
            raise misfit(
                self._path,
                f"{field or 'the record'} could be {' or '.join(records)}, so name its type, as in "
                f'{{"{records[0]}": {{…}}}}',
            )
        return _branch_name(fitting[0][0]), fitting[0][1]

    def _named_branch(self, value: object, branches: Sequence[Any]) -> Any:  # noqa: ANN401 (JSON)
        """Return the branch of a value in Avro's JSON encoding, such as `{"int": 1}`, or None."""
        if not isinstance(value, dict) or len(value) != 1:
            return None
        named = [b for b in branches if _branch_name(b) in value] or [
            b for b in branches if _branch_name(b).rpartition(".")[2] in value
        ]
        return named[0] if len(named) == 1 else None

    def _definition(self, schema: Any) -> Any:  # noqa: ANN401 (JSON)
        return self._named.get(schema, {"type": schema}) if isinstance(schema, str) else schema


def _parsed(documents: Sequence[Any]) -> tuple[Any, dict[str, Any]]:
    """Return the last schema and the named types. Like a registry, accept any default."""
    named: dict[str, Any] = {}
    schemas = [fastavro.parse_schema(d, named, _ignore_default_error=True) for d in documents]
    return schemas[-1], named


def _branch_name(schema: Any) -> str:  # noqa: ANN401 (JSON)
    return schema if isinstance(schema, str) else str(schema.get("name", schema["type"]))


def _rank(branch: object) -> int:
    name = _branch_name(branch)
    return _LAST_RESORTS.index(name) if name in _LAST_RESORTS else -1


def _expected(schema: Mapping[str, Any]) -> str:
    kind, logical = schema["type"], schema.get("logicalType")
    if kind in ("bytes", "fixed") and logical == "decimal":
        return f"decimal({schema['precision']}, {schema.get('scale', 0)})"
    if kind in ("bytes", "fixed"):
        size = f"{schema['size']} " if "size" in schema else ""
        return f"{size}bytes, each as one character up to \\u00ff"
    return " or ".join(schema.get("symbols", ())) or str(logical or kind)


def _scalar(value: object, schema: Mapping[str, Any], *, is_default: bool) -> object:
    kind, logical = schema["type"], schema.get("logicalType", "")
    if kind in ("bytes", "fixed") and logical == "decimal" and not is_default:
        return _decimal(value, schema.get("scale", 0))
    is_number = isinstance(value, Decimal) or value in ("NaN", "Infinity", "-Infinity")
    if kind in ("float", "double") and is_number:
        return float(str(value))
    if not isinstance(value, str):
        return value
    if kind in ("bytes", "fixed"):
        is_uuid = len(value) in (32, 36) and (logical == "uuid" or schema.get("size") == 16)
        return UUID(value).bytes if is_uuid else value.encode("latin-1")
    if kind == "long" and (unit := _TIMESTAMP.fullmatch(logical)):
        moment = datetime.fromisoformat(value)
        moment = moment if moment.tzinfo and not unit[1] else moment.replace(tzinfo=UTC)
        return (moment - _EPOCH) // timedelta(microseconds=1) * _PER_SECOND[unit[2]] // 10**6
    value.encode()  # JSON permits half of a surrogate pair, and UTF-8 does not.
    return _FROM_TEXT.get(logical, str)(value) if kind in ("int", "long") else value


def _decimal(value: object, scale: int) -> Decimal:
    """Printable text is a number or a mistake. Any other has the bytes of Avro's JSON encoding."""
    if isinstance(value, str) and not (value.isascii() and value.isprintable()):
        return Decimal(f"{int.from_bytes(value.encode('latin-1'), signed=True)}E-{scale}")
    return Decimal(str(value))


def load(path: Path, text: str, name: str) -> AvroSchema:
    try:
        file = AvroFile(path, text)
        root = file.root(name)
        schema = AvroSchema(file.inlined(root), path)
    except (*MALFORMED, SchemaParseException, UnknownType) as error:
        reason = f"{error} is missing" if isinstance(error, KeyError) else error
        raise UsageError(f"{path} is not an Avro schema: {reason}.") from error
    if file.is_bundle and isinstance(root, list):
        hint = ' If it is a union, name the type in the record: {"NAME": {…}}.'
        schema.without_branch = file.choice(otherwise=hint)
    imports = {full: [json.dumps(definition)] for full, definition in file.used.items()}
    texts = [*imports.get(str(root), [json.dumps(root)]), *schema.source.texts]
    schema.source = Source(kind="AVRO", texts=texts, imports=imports)
    return schema

"""Loads the schema of `--app-schema`. Its libraries are in the optional extra `schemas`."""

import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import cache
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import Any, Protocol

from harness.app_records.schema_files import parse_json, read_schema
from harness.core.errors import EnvironmentBroken, UsageError
from harness.core.support.input_limits import MAX_SCHEMA_STEPS

_MODULES = {
    ".avsc": "avro", ".avro": "avro", ".avdl": "avro", ".avpr": "avro", ".proto": "protobuf",
    ".json": "json_schema", ".yaml": "json_schema", ".yml": "json_schema",
}  # fmt: skip
_BY_SCHEMA_TYPE = {"AVRO": "avro", "PROTOBUF": "protobuf", "JSON": "json_schema"}
_STEPS_PER_BYTE = 10
_work = threading.local()


class Undecodable(ValueError):
    """A record does not have the format of a schema."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Source:
    """A schema as its owner may have registered it.

    Attributes:
        kind: the registry's name of the format.
        texts: its equivalent forms, starting with that of the file. The last has no references,
            except in Protobuf.
        imports: the texts of what it may refer to, by the name of the reference.
        position: the bytes that follow the schema's id in a record.
    """

    kind: str
    texts: Sequence[str]
    imports: Mapping[str, Sequence[str]] = field(default_factory=dict)
    position: bytes = b""


class Schema(Protocol):
    source: Source

    def encode(self, text: bytes) -> bytes:
        """Encode a JSON record, or raise a UsageError that names the field that does not fit."""

    def decode(self, content: bytes) -> object:
        """Return a record without a registry's prefix as dicts, lists and scalars.

        Bytes stay bytes, Avro's logical types become Python's, and a Protobuf enum is its name.
        Raises Undecodable.
        """

    def field_names(self) -> list[str]:
        """Return all fields of a record; none if they are not known."""

    def register(self, topic: str, text: bytes, client: Any) -> bytes:  # noqa: ANN401 (confluent-kafka's)
        """Register it for a topic with records like the JSON `text`, and return their prefix."""


def misfit(path: Path, reason: object) -> UsageError:
    return UsageError(f"The template does not fit {path.name}: {str(reason).rstrip('.')}.")


class _TooLarge(Exception):
    """Unlike a misfit, it does not make a union try its next branch."""


@contextmanager
def limited_work(text: bytes, *, refusal: str) -> Iterator[None]:
    """Limit what `spend` may count for a JSON record. Beyond it, raise UsageError(refusal)."""
    _work.left = MAX_SCHEMA_STEPS + _STEPS_PER_BYTE * len(text)
    try:
        yield
    except (_TooLarge, RecursionError):
        raise UsageError(refusal) from None


def spend(steps: int) -> None:
    """Count work inside `limited_work`. One step is the conversion of one small value."""
    _work.left -= steps
    if _work.left < 0:
        raise _TooLarge


def schema_module(name: str) -> ModuleType:
    try:
        return import_module(f"harness.app_records.{name}")
    except ImportError as error:
        raise EnvironmentBroken(
            f"Schemas and registries need the package {error.name}: pip install "
            "'kafka-chaos[schemas]'."
        ) from error


@cache
def load_schema(location: str) -> Schema:
    """Read `FILE` or `FILE#Name`, or raise UsageError."""
    file, _, name = location.partition("#")
    if (module := _MODULES.get(Path(file).suffix.lower())) is None:
        raise UsageError(
            f"The schema {file} must end in .avsc, .avdl, .avpr, .proto or, for JSON Schema, .json "
            "or .yaml."
        )
    module, text = _unwrapped(module, read_schema(Path(file)))
    schema: Schema = schema_module(module).load(Path(file), text, name)
    return schema


def _unwrapped(module: str, text: str) -> tuple[str, str]:
    """Return the module and the schema of a file, which may be the response of a registry."""
    with suppress(ValueError, TypeError, LookupError, RecursionError):
        response = parse_json(text)
        if isinstance(response["schema"], str) and "type" not in response:
            # The type is left out for Avro, and by Apicurio for every format.
            inner = response["schema"]
            is_json = inner.lstrip().startswith(("{", "[", '"'))
            guess = "PROTOBUF" if not is_json else "JSON" if '"$schema"' in inner else "AVRO"
            return _BY_SCHEMA_TYPE[response.get("schemaType", guess)], inner
    return module, text

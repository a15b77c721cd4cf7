"""Loads the schema of `--app-schema`. Its libraries are in the optional extra `schemas`."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import Any, Protocol

from harness.app_records.templates import read_text
from harness.core.errors import EnvironmentBroken, UsageError

_MODULES = {".avsc": "avro", ".avro": "avro", ".proto": "protobuf", ".json": "json_schema"}


@dataclass(frozen=True, slots=True, kw_only=True)
class Source:
    """A schema as its owner may have registered it.

    Attributes:
        kind: the registry's name of the format.
        texts: its equivalent forms, starting with that of the file.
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

    def decode(self, content: bytes) -> bytes:
        """Return the fields of an encoded record as text; empty if it has another format."""

    def register(self, text: bytes, client: Any, context: Any) -> bytes:  # noqa: ANN401 (confluent-kafka's)
        """Serialize a JSON record for a registry, and return the bytes before its encoding."""


def misfit(path: Path, reason: object) -> UsageError:
    return UsageError(f"The template does not fit {path.name}: {str(reason).rstrip('.')}.")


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
        raise UsageError(f"The schema {file} must end in .avsc, .proto or, for JSON Schema, .json.")
    schema: Schema = schema_module(module).load(
        Path(file), read_text(file, f"The schema {file}"), name
    )
    return schema

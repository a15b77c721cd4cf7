"""Checks JSON records against a JSON Schema."""

import json
from pathlib import Path
from typing import Any

from confluent_kafka.schema_registry.json_schema import JSONSerializer
from jsonschema import Draft7Validator
from jsonschema.exceptions import SchemaError, best_match
from jsonschema.validators import validator_for
from referencing import Registry
from referencing.exceptions import Unresolvable

from harness.app_records import avro
from harness.app_records.registry import PREFIX_BYTES, SERIALIZER_CONFIG
from harness.app_records.schema import Schema, Source, misfit
from harness.core.errors import UsageError

_DRAFT = "http://json-schema.org/draft-07/schema#"
"""Confluent's default. Apicurio recognises a JSON Schema only if it names its draft."""


class JsonSchema:
    """Implements `harness.app_records.schema.Schema`."""

    def __init__(self, document: dict[str, Any], path: Path) -> None:
        self._document, self._path = {"$schema": _DRAFT, **document}, path
        self.source = Source(kind="JSON", texts=[json.dumps(document), json.dumps(self._document)])
        kind = validator_for(self._document, default=Draft7Validator)
        kind.check_schema(self._document)
        # Without a registry of its own, the validator would download references.
        self._validator = kind(self._document, registry=Registry())

    def encode(self, text: bytes) -> bytes:
        try:
            error = best_match(self._validator.iter_errors(json.loads(text)))
        except Unresolvable as missing:
            raise UsageError(f"{self._path} must itself define {missing.ref}.") from missing
        if error:
            field = ".".join(map(str, error.absolute_path))
            raise misfit(
                self._path, f"in the field {field}, {error.message}" if field else error.message
            )
        return text

    def decode(self, content: bytes) -> bytes:
        return content

    def register(self, text: bytes, client: Any, context: Any) -> bytes:  # noqa: ANN401 (confluent-kafka's)
        serialize: Any = JSONSerializer(json.dumps(self._document), client, conf=SERIALIZER_CONFIG)
        return bytes(serialize(json.loads(text), context)[:PREFIX_BYTES])


def load(path: Path, text: str, name: str) -> Schema:
    """Some projects keep Avro schemas in .json files."""
    try:
        document = json.loads(text)
        is_avro = not isinstance(document, dict) or document.get("type") == "record"
        return avro.load(path, text, name) if is_avro else JsonSchema(document, path)
    except (ValueError, TypeError, RecursionError, SchemaError) as error:
        reason = getattr(error, "message", error)
        raise UsageError(f"{path} is not a JSON Schema: {reason}.") from error

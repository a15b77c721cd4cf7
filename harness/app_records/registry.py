"""Finds or registers the schemas of inputs, and decodes outputs, through Confluent's API."""

import json
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from http import HTTPStatus
from itertools import product
from typing import Any

from harness.app_records.schema import Schema, Source, Undecodable, schema_module
from harness.app_records.schema_files import parse_json
from harness.core.errors import ClusterBroken, UsageError
from harness.core.secrets.commands import with_passwords

PREFIX_BYTES = 5
"""A zero and the schema's id. For Protobuf, the message's position in its file follows."""

_REQUEST_S = 10
_RETRY_S = 60.0


def is_framed(content: bytes) -> bool:
    """Return whether a value may name a schema, and is long enough to hold an id."""
    return len(content) >= 2 * PREFIX_BYTES and content[0] == 0


class Registry:
    """Methods raise ClusterBroken if the registry is down, and UsageError if it refuses."""

    def __init__(self, url: str, *, has_names: bool = False) -> None:
        self._has_names = has_names
        self._avro = schema_module("avro")
        from confluent_kafka.schema_registry import SchemaRegistryClient

        config = {"url": with_passwords(url), "timeout": _REQUEST_S, "max.retries": 0}
        self._client: Any = SchemaRegistryClient(config)
        self._decoders: dict[int, Callable[[bytes], object] | None] = {}

    def close(self) -> None:
        self._client.__exit__()

    def check(self) -> None:
        with _request("list its subjects"):
            self._client.get_subjects()

    def find(self, subject: str, source: Source) -> bytes | None:
        """Return the prefix of records with a schema, if a subject has it. Changes nothing."""
        with _request(f"look up the schema of {subject}"):
            for version in sorted(_or_none(self._client.get_versions, subject) or (), reverse=True):
                if schema_id := self._id_if_same(subject, version, source.texts, source):
                    return schema_id.to_bytes(PREFIX_BYTES) + source.position
        return None

    def _id_if_same(
        self, subject: str, version: int, texts: Sequence[str], source: Source
    ) -> int | None:
        """Compare with the version's own references: a file does not name their subjects."""
        from confluent_kafka.schema_registry import Schema as RegistrySchema

        registered = self._client.get_version(subject, version)
        for each in registered.schema.references or ():
            imported = source.imports.get(each.name)
            if imported and not self._id_if_same(each.subject, each.version, imported, source):
                return None
        # Apicurio compares bytes, so it would not find a text with another layout.
        if _content(registered.schema.schema_str) in map(_content, texts):
            return int(registered.schema_id)
        for text, normalizes in product(texts, (False, True)):
            own = RegistrySchema(text, source.kind, registered.schema.references)
            found = _or_none(self._client.lookup_schema, subject, own, normalizes)
            if found and found.schema_id == registered.schema_id:
                return int(found.schema_id)
        return None

    def register(self, topic: str, schema: Schema, sample: bytes) -> bytes:
        """Register the schema of a topic's values, and return their prefix."""
        with _request(f"register the schema of {topic}"):
            return schema.register(topic, sample, self._client)

    def register_key(self, topic: str, source: Source) -> bytes:
        """Register the Avro schema of a topic's keys, and return their prefix."""
        with _request(f"register the schema of the keys of {topic}"):
            return register_text(topic, source, self._client, "key")

    def decode(self, content: bytes, *, is_key: bool = False) -> object:
        """Decode a record as `Schema.decode` does.

        Without `has_names`, Protobuf is only a list of its values, which needs no compiler.
        A key with an unknown schema id is Undecodable, as a binary integer also starts with 0.
        """
        if not (self._has_names or is_framed(content)):
            raise Undecodable
        schema_id = int.from_bytes(content[1:PREFIX_BYTES])
        if schema_id not in self._decoders:
            import tenacity

            self._decoders[schema_id] = tenacity.Retrying(
                retry=tenacity.retry_if_exception_type(ClusterBroken),
                wait=tenacity.wait_fixed(1),
                stop=tenacity.stop_after_delay(_RETRY_S),
                reraise=True,
            )(self._decoder, schema_id)
        if decoder := self._decoders[schema_id]:
            return decoder(content[PREFIX_BYTES:])
        if is_key:
            raise Undecodable
        raise UsageError(f"The schema registry does not have the schema {schema_id} of an output.")

    def _decoder(self, schema_id: int) -> Callable[[bytes], object] | None:
        with _request(f"return the schema {schema_id} of an output"):
            if (schema := _or_none(self._client.get_schema, schema_id)) is None:
                return None
            references = dict(self._references(schema))
        # Apicurio omits the type of a schema.
        if not schema.schema_str.lstrip().startswith(("{", "[", '"')):
            protobuf = schema_module("protobuf")
            if self._has_names:
                return protobuf.registered_decoder(schema.schema_str, references)  # type: ignore[no-any-return]  # a module
            return lambda content: protobuf.fields_of(protobuf.split_position(content)[1])
        document = json.loads(schema.schema_str)
        if schema.schema_type == "JSON" or "$schema" in document:
            return lambda content: schema_module("json_schema").decode(content)
        defined = list(map(json.loads, references.values()))
        avro: Schema = self._avro.AvroSchema(document, references=defined)
        return avro.decode

    def _references(self, schema: Any) -> Iterator[tuple[str, str]]:  # noqa: ANN401 (confluent-kafka's)
        for reference in schema.references or ():
            referenced = self._client.get_version(reference.subject, reference.version).schema
            yield from self._references(referenced)
            yield reference.name, referenced.schema_str


def register_text(topic: str, source: Source, client: Any, part: str = "value") -> bytes:  # noqa: ANN401 (confluent-kafka's)
    """Register the form of a schema that has no references, and return the records' prefix."""
    from confluent_kafka.schema_registry import Schema as RegistrySchema

    schema = RegistrySchema(source.texts[-1], source.kind)
    return int(client.register_schema(f"{topic}-{part}", schema)).to_bytes(PREFIX_BYTES)


def _content(text: str) -> object:
    return parse_json(text) if text.lstrip().startswith(("{", "[")) else text.split()


def _or_none(request: Callable[..., Any], *arguments: object) -> Any:  # noqa: ANN401 (confluent-kafka's)
    """A text is unprocessable with the references of a version that it does not match."""
    from confluent_kafka.schema_registry.error import SchemaRegistryError

    try:
        return request(*arguments)
    except SchemaRegistryError as error:
        if error.http_status_code not in (HTTPStatus.NOT_FOUND, HTTPStatus.UNPROCESSABLE_ENTITY):
            raise
        return None


@contextmanager
def _request(action: str) -> Iterator[None]:
    # It uses httpx or httpx2, whichever is installed.
    from confluent_kafka.schema_registry._sync.schema_registry_client import httpx
    from confluent_kafka.schema_registry.error import SchemaRegistryError

    try:
        yield
    except (httpx.HTTPError, SchemaRegistryError, json.JSONDecodeError) as error:
        status = getattr(error, "http_status_code", HTTPStatus.INTERNAL_SERVER_ERROR)
        kind = UsageError if status < HTTPStatus.INTERNAL_SERVER_ERROR else ClusterBroken
        raise kind(f"The schema registry did not {action}: {str(error)[:300]}") from error

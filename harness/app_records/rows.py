"""Decodes records and requests for the tables of `--app-expect`.

A decoded value is its content as it is stored, in JSON if it has fields, and its Python object.
"""

import json
import re
from base64 import b64encode
from contextlib import suppress
from decimal import Decimal

from harness.app_records.columns import WINDOW_BYTES
from harness.app_records.registry import PREFIX_BYTES, Registry
from harness.app_records.schema import Undecodable, load_schema, schema_module
from harness.core.app.formats import AppFormats

Decoded = tuple[bytes, object]

_DECODER, _VISIBLE = json.JSONDecoder(), re.compile(r"\S")
_JSON_BODY = re.compile(rb"""\s(?:\xef\xbb\xbf)?(?=\{\s*["}]|\[\s*[{"\]])""")


class ValueDecoder:
    """The first value of a topic shows whether they name a schema, as an integer may seem to."""

    def __init__(self, formats: AppFormats, topic: str) -> None:
        path = formats.schemas.get(topic)
        self._schema = load_schema(path) if path else None
        self._registry = Registry(formats.registry, has_names=True) if formats.registry else None
        self._is_framed: bool | None = None

    def __call__(self, content: bytes) -> Decoded:
        if self._is_framed is not False:
            with suppress(Undecodable):
                decoded, self._is_framed = self._framed(content), True
                return stored(decoded)
            self._is_framed = bool(self._is_framed)
        if self._schema:
            with suppress(Undecodable):
                return stored(self._schema.decode(content))
        return plain(content)

    def _framed(self, content: bytes) -> object:
        is_prefix = len(content) >= PREFIX_BYTES and not content[0] and any(content[:PREFIX_BYTES])
        if self._registry is None or not is_prefix:
            raise Undecodable
        if self._schema and self._schema.source.kind == "PROTOBUF":
            _, message = schema_module("protobuf").split_position(content[PREFIX_BYTES:])
            return self._schema.decode(message)
        return self._registry.decode(content, is_key=not self._is_framed)


class KeyDecoder:
    """Turns an Avro key into text, or into JSON. The times that Streams has appended stay.

    The first key of a topic shows whether they have a schema, as an integer may seem to.
    """

    def __init__(self, formats: AppFormats, topic: str) -> None:
        path = formats.key_schemas.get(topic)
        self._schema = load_schema(path) if path else None
        self._registry = Registry(formats.registry, has_names=True) if formats.registry else None
        self._has_schema = None if self._schema or self._registry else False

    def __call__(self, key: bytes | None) -> bytes | None:
        if key is None or self._has_schema is False:
            return key
        ends = [len(key) - size for size in sorted(WINDOW_BYTES.values(), reverse=True)]
        # The zeros of a registry's prefix look like a time too.
        for end in sorted(ends, key=lambda end: bool(self._registry) and end <= PREFIX_BYTES):
            # A time in milliseconds begins with two zeros.
            if end > 0 and all(key.startswith(b"\0\0", at) for at in range(end, len(key), 8)):
                with suppress(Undecodable):
                    text, self._has_schema = stored(self._decoded(key[:end]))[0], True
                    return text + key[end:]
        self._has_schema = bool(self._has_schema)
        return key

    def _decoded(self, key: bytes) -> object:
        if self._registry and len(key) > PREFIX_BYTES and not key[0] and any(key[:PREFIX_BYTES]):
            return self._registry.decode(key, is_key=True)
        if self._schema is None:
            raise Undecodable
        return self._schema.decode(key)


def plain(content: bytes) -> Decoded:
    """Decode a value without a schema. Only a JSON object has fields."""
    with suppress(ValueError, RecursionError):
        if content.lstrip().startswith(b"{"):
            return content, json.loads(content)
    return content, None


def stored(decoded: object) -> Decoded:
    def as_json(value: object) -> object:
        if isinstance(value, bytes):
            return b64encode(value).decode()
        return float(value) if isinstance(value, Decimal) else str(value)

    text = decoded if isinstance(decoded, str) else json.dumps(decoded, default=as_json)
    return text.encode(errors="replace"), decoded


def json_documents(text: str, decoder: json.JSONDecoder = _DECODER) -> tuple[list[object], str]:
    """Return the JSON values with which a text begins, and the rest that cannot be read."""
    documents, position = [], 0
    with suppress(ValueError, RecursionError):
        while start := _VISIBLE.search(text, position):
            document, position = decoder.raw_decode(text, start.start())
            documents.append(document)
    return documents, text[position:].strip()


def json_start(line: bytes) -> int:
    """Return where the JSON body of a request in the endpoint's log begins, or else its length."""
    match = _JSON_BODY.search(line)
    return match.end() if match else len(line)


def request_row(line: bytes) -> tuple[bytes, Decoded]:
    """Return the method and path of a request, and its body if that is one JSON object."""
    body = plain(line[json_start(line) :])
    return b" ".join(line.split(b" ", 2)[:2]), (line, None) if body[1] is None else body

"""Encodes JSON records as Protobuf, by its JSON mapping."""

import subprocess
import sys
from base64 import b64encode
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import grpc_tools
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from google.protobuf import descriptor_pb2, descriptor_pool, empty_pb2, json_format, message_factory
from google.protobuf.message import DecodeError, EncodeError
from google.protobuf.unknown_fields import UnknownFieldSet

from harness.app_records.registry import SERIALIZER_CONFIG
from harness.app_records.schema import Source, misfit
from harness.app_records.templates import read_text
from harness.core.errors import UsageError

_VARINT, _LENGTH_DELIMITED = 0, 2
_MAX_DEPTH = 16


class ProtobufSchema:
    """Implements `harness.app_records.schema.Schema`."""

    def __init__(self, descriptor: Any, path: Path, source: Source) -> None:  # noqa: ANN401 (the library has no types)
        self._kind, self._path = message_factory.GetMessageClass(descriptor), path
        self._pool, self.source = descriptor.file.pool, source

    def encode(self, text: bytes) -> bytes:
        try:
            message = json_format.Parse(text, self._kind(), descriptor_pool=self._pool)
            return bytes(message.SerializeToString())
        except (json_format.ParseError, EncodeError) as error:
            raise misfit(self._path, " ".join(str(error).split())) from error

    def decode(self, content: bytes) -> bytes:
        with suppress(DecodeError):
            return str(self._kind.FromString(content)).encode()
        return b""

    def register(self, text: bytes, client: Any, context: Any) -> bytes:  # noqa: ANN401 (confluent-kafka's)
        serialize: Any = ProtobufSerializer(self._kind, client, SERIALIZER_CONFIG)
        content = self.encode(text)
        framed: bytes = serialize(self._kind.FromString(content), context)
        return framed[: len(framed) - len(content)]


def load(path: Path, _text: str, name: str) -> ProtobufSchema:
    """Without a `name`, the message is the only one of the file that no other one contains."""
    pool, files = descriptor_pool.DescriptorPool(), _compile(path)
    for file in files:
        pool.Add(file)
    messages = list(pool.FindFileByName(files[-1].name).message_types_by_name.values())
    parts = {f.message_type for each in messages for f in each.fields if f.message_type != each}
    chosen = [m for m in messages if (name in (m.name, m.full_name) if name else m not in parts)]
    if len(chosen) != 1:
        names = ", ".join(each.name for each in messages) or "it has no message"
        raise UsageError(f"Write {path.name}#NAME with one of: {names}.")
    # Python's serializer registers a descriptor, which Apicurio does not convert to text.
    texts = {
        f.name: [read_text(str(file), f.name), b64encode(f.SerializeToString()).decode()]
        for f in files
        for folder in reversed(path.parents)
        if (file := folder / f.name).is_file()
    }
    # A list of one index, in zigzag varints. A zero stands for the first message.
    index = 2 * [each.name for each in files[-1].message_type].index(chosen[0].name)
    varint = [index & 0x7F | 0x80, index >> 7] if index >> 7 else [index]
    position = bytes([2, *varint] if index else [0])
    source = Source(kind="PROTOBUF", texts=texts[files[-1].name], imports=texts, position=position)
    return ProtobufSchema(chosen[0], path, source)


def _compile(path: Path) -> Any:  # noqa: ANN401 (the library has no types)
    """Return the file after its imports, which may be relative to any of its parent folders."""
    with TemporaryDirectory() as folder:
        compiled = Path(folder, "descriptors")
        result = subprocess.run(  # noqa: S603 (protoc reports errors only on stderr)
            [sys.executable, "-m", f"{grpc_tools.__name__}.protoc", "--include_imports",
             f"--descriptor_set_out={compiled}", *(f"-I{each}" for each in path.parents),
             str(path)],
            capture_output=True, text=True, errors="replace", check=False,
        )  # fmt: skip
        if result.returncode:
            reason = " ".join(result.stderr.splitlines()[:2])
            raise UsageError(f"{path} is not a Protobuf schema: {reason}")
        return descriptor_pb2.FileDescriptorSet.FromString(compiled.read_bytes()).file


def fields_of(content: bytes) -> bytes:
    """Return the varints and strings of a message of any type. A float is never among them."""
    return b"\0".join(_fields(content, _MAX_DEPTH))


def _fields(content: bytes, depth: int) -> Iterator[bytes]:
    with suppress(DecodeError):
        for field in UnknownFieldSet(empty_pb2.Empty.FromString(content)):
            if field.wire_type == _VARINT:
                yield b"%d" % field.data
            elif field.wire_type == _LENGTH_DELIMITED and depth:
                yield field.data
                yield from _fields(field.data, depth - 1)

"""Encodes JSON records as Protobuf, by its JSON mapping."""

import json
import re
import subprocess
import sys
from base64 import b64encode
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any
from uuid import UUID

import grpc_tools
from confluent_kafka.schema_registry.confluent import meta_pb2
from confluent_kafka.schema_registry.confluent.type import decimal_pb2, variant_pb2
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.schema_registry.serde import SchemaId
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, empty_pb2, json_format, message_factory
from google.protobuf.message import DecodeError, EncodeError, Message
from google.protobuf.unknown_fields import UnknownFieldSet
from google.type import money_pb2

from harness.app_records.numbers import integers_in
from harness.app_records.registry import PREFIX_BYTES
from harness.app_records.schema import Source, Undecodable, misfit
from harness.app_records.schema_files import files_near
from harness.app_records.templates import read_text
from harness.core.app.model import values_of_ids
from harness.core.errors import UsageError

_VARINT, _LENGTH_DELIMITED = 0, 2
_MAX_DEPTH = 16
_SERIALIZER_CONFIG: dict[str, Any] = {"subject.name.strategy.type": "TOPIC"}
_GOOGLE_IMPORTS = Path(money_pb2.__file__).parents[2] / "google"
_NOT_FOUND = re.compile(r"^(\S+): File not found", re.MULTILINE)
_BASE64 = re.compile(r"[A-Za-z0-9+/_-]*={0,2}")


class ProtobufSchema:
    """Implements `harness.app_records.schema.Schema`."""

    def __init__(self, descriptor: Any, path: Path, source: Source) -> None:  # noqa: ANN401 (the library has no types)
        self._kind, self._path = message_factory.GetMessageClass(descriptor), path
        self._descriptor, self.source = descriptor, source

    def encode(self, text: bytes) -> bytes:
        try:
            document = self._in_message(json.loads(text), self._descriptor)
            message = json_format.ParseDict(
                document, self._kind(), descriptor_pool=self._descriptor.file.pool
            )
            return bytes(message.SerializeToString())
        except RecursionError:
            raise misfit(self._path, "its messages are nested too deeply") from None
        except (json_format.ParseError, EncodeError, TypeError, ValueError) as error:
            raise misfit(self._path, " ".join(str(error).split())) from error

    def decode(self, content: bytes) -> object:
        try:
            return _plain(self._kind.FromString(content))
        except (DecodeError, UnicodeDecodeError) as error:
            raise Undecodable from error

    def field_names(self) -> list[str]:
        return [field.name for field in self._descriptor.fields]

    def register(self, topic: str, text: bytes, client: Any) -> bytes:  # noqa: ANN401 (confluent-kafka's)
        serialize: Any = ProtobufSerializer(self._kind, client, _SERIALIZER_CONFIG)
        context = SerializationContext(topic, MessageField.VALUE)
        framed: bytes = serialize(self._kind.FromString(self.encode(text)), context)
        return framed[:PREFIX_BYTES] + self.source.position

    def _in_message(self, value: object, message: Any) -> object:  # noqa: ANN401 (as above)
        """Return JSON in which the ids in `bytes` fields are in base64, like other bytes."""
        if message.full_name == "google.protobuf.BytesValue":
            return self._in_field(value, message.fields[0])
        if value is None or message.file.package == "google.protobuf":
            return value
        if not isinstance(value, dict):
            raise TypeError(f"a message {message.name} must be an object, and not {value!r}")
        fields = {name: each for each in message.fields for name in (each.name, each.json_name)}
        return {k: self._in_field(v, fields[k]) if k in fields else v for k, v in value.items()}

    def _in_field(self, value: object, field: Any) -> object:  # noqa: ANN401 (as above)
        message = field.message_type
        if isinstance(value, list):
            return [self._in_field(each, field) for each in value]
        if message and message.GetOptions().map_entry and isinstance(value, dict):
            return {k: self._in_field(v, message.fields[1]) for k, v in value.items()}
        if message:
            return self._in_message(value, message)
        if field.type != field.TYPE_BYTES or not isinstance(value, str):
            return value
        if values_of_ids(content := value.encode()) or integers_in(content):
            with suppress(ValueError):
                content = UUID(value).bytes
            return b64encode(content).decode()
        if not _BASE64.fullmatch(value):
            raise ValueError(f"the field {field.name} has bytes, so it needs base64 or an id")
        return value


def _plain(value: Any, enum: Any = None) -> object:  # noqa: ANN401 (the library has no types)
    """Unlike the JSON mapping, keep bytes and 64-bit integers, and never fail on an `Any`."""
    if isinstance(value, Message):
        return {
            field.name: _plain(getattr(value, field.name), field.enum_type)
            if not field.has_presence or value.HasField(field.name)
            else None
            for field in value.DESCRIPTOR.fields
        }
    if isinstance(value, Mapping):
        return {key: _plain(value[key]) for key in value}
    if not isinstance(value, str | bytes | int | float):
        return [_plain(each, enum) for each in value]
    return enum.values_by_number[value].name if enum and value in enum.values_by_number else value


def split_position(content: bytes) -> tuple[list[int], bytes]:
    """Split what follows a schema's id into the message's indexes and its bytes."""
    end = 1 + int.from_bytes(content[:1]) // 2
    return [index // 2 for index in content[1:end]] or [0], content[end:]


def registered_decoder(text: str, imports: Mapping[str, str]) -> Callable[[bytes], object]:
    """Return the decoder for a registry's schema, or raise UsageError."""
    if _BASE64.fullmatch(text) or any(".." in name or name.startswith("/") for name in imports):
        raise UsageError("The registry has no usable .proto text: give --app-topic-schema.")
    with TemporaryDirectory() as folder:
        for name, imported in imports.items():
            Path(folder, name).parent.mkdir(parents=True, exist_ok=True)
            Path(folder, name).write_text(imported, encoding="utf-8")
        path = Path(folder, "registered.proto")
        indexes = _message_types(_compile(path, text, [Path(folder)]))
    schemas = {
        tuple(own): ProtobufSchema(message, path, Source(kind="PROTOBUF", texts=[text]))
        for message, own in indexes.items()
    }

    def decode(content: bytes) -> object:
        position, message = split_position(content)
        if tuple(position) not in schemas:
            raise Undecodable
        return schemas[tuple(position)].decode(message)

    return decode


def _message_types(files: Any) -> dict[Any, list[int]]:  # noqa: ANN401 (as above)
    """Return the messages of the last file, with their index at each level of nesting."""
    pool = descriptor_pool.DescriptorPool()
    for file in files:
        pool.Add(file)
    return {
        pool.FindMessageTypeByName(full): own
        for full, own in _messages(files[-1].message_type, files[-1].package, [])
    }


def load(path: Path, text: str, name: str) -> ProtobufSchema:
    """Without a `name`, the message is the only one of the file that no other one contains."""
    folders = list(path.absolute().parents)
    files = _compile(path, text, folders)
    indexes = _message_types(files)
    if name:
        chosen = [m for m in indexes if f".{m.full_name}".endswith(f".{name}")]
        chosen = [m for m in chosen if not m.containing_type] or chosen
    else:
        parts = {f.message_type for m in indexes for f in m.fields if f.message_type != m}
        chosen = [m for m in indexes if m not in parts and not m.containing_type]
    if len(chosen) != 1:
        names = ", ".join(m.name for m in indexes if not m.containing_type) or "it has no message"
        raise UsageError(f"Write {path.name}#NAME with one of: {names}.")
    # Python's serializer registers a descriptor, which Apicurio does not convert to text.
    texts = {
        f.name: [read_text(str(file), f.name), b64encode(f.SerializeToString()).decode()]
        for f in files[:-1]
        for folder in reversed(folders)
        if (file := folder / f.name).is_file()
    }
    source = Source(
        kind="PROTOBUF",
        texts=[text, b64encode(files[-1].SerializeToString()).decode()],
        imports=texts,
        position=SchemaId("PROTOBUF", 0, None, indexes[chosen[0]]).id_to_bytes()[PREFIX_BYTES:],
    )
    return ProtobufSchema(chosen[0], path, source)


def _messages(messages: Any, scope: str, outer: list[int]) -> Iterator[tuple[str, list[int]]]:  # noqa: ANN401 (as above)
    """Yield the full name of each message, and its index at each level of nesting."""
    for index, message in enumerate(messages):
        name = f"{scope}.{message.name}".lstrip(".")
        yield name, [*outer, index]
        yield from _messages(message.nested_type, name, [*outer, index])


def _compile(path: Path, text: str, folders: list[Path]) -> Any:  # noqa: ANN401 (as above)
    """Return the file after its imports. Adds the folders in which it finds imports."""
    confluent = descriptor_pb2.FileDescriptorSet()
    for module in (descriptor_pb2, meta_pb2, decimal_pb2, variant_pb2):
        module.DESCRIPTOR.CopyToProto(confluent.file.add())
    with TemporaryDirectory() as folder:
        own, given, compiled = (Path(folder, n) for n in (f"{path.stem}.proto", "in", "out"))
        own.write_text(text, encoding="utf-8")
        given.write_bytes(confluent.SerializeToString())
        result = subprocess.run(  # noqa: S603 (protoc reports errors only on stderr)
            [
                sys.executable,
                "-m",
                f"{grpc_tools.__name__}.protoc",
                "--include_imports",
                f"--descriptor_set_in={given}",
                f"--descriptor_set_out={compiled}",
                *(f"-I{each}" for each in (folder, *folders, f"google={_GOOGLE_IMPORTS}")),
                str(own),
            ],
            capture_output=True,
            text=True,
            errors="replace",
            check=False,
        )
        if not result.returncode:
            return descriptor_pb2.FileDescriptorSet.FromString(compiled.read_bytes()).file
    if missing := _NOT_FOUND.search(result.stderr):
        folders.append(_root_of(missing[1], path, folders))
        return _compile(path, text, folders)
    errors = [line for line in result.stderr.splitlines() if ": warning: " not in line]
    reason = " ".join(errors[:2]).replace(f"{folder}/", "")
    raise UsageError(f"{path} is not a Protobuf schema: {reason}")


def _root_of(imported: str, path: Path, tried: Sequence[Path]) -> Path:
    """Return the nearest folder that has the path of an import, or raise UsageError."""
    for files in files_near(path, (".proto",)):
        found = [file for file in files if str(file).endswith(f"/{imported}")]
        if len({read_text(str(file), imported) for file in found}) > 1:
            break
        if found and (root := found[0].parents[imported.count("/")]) not in tried:
            return root
    raise UsageError(
        f"{path} needs the import {imported}, but there is no such file near it, or several: save "
        f"it as {path.parent / imported}."
    )


def fields_of(content: bytes) -> list[int | bytes]:
    """Return the varints and strings of a message of any type. A float is never among them."""
    return list(_fields(content, _MAX_DEPTH))


def _fields(content: bytes, depth: int) -> Iterator[int | bytes]:
    with suppress(DecodeError):
        for field in UnknownFieldSet(empty_pb2.Empty.FromString(content)):
            if field.wire_type == _VARINT:
                yield field.data
            elif field.wire_type == _LENGTH_DELIMITED and depth:
                yield field.data
                yield from _fields(field.data, depth - 1)

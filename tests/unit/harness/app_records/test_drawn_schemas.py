"""Records of drawn schemas are read by implementations that the product does not use."""

import json
import struct
from base64 import b64encode
from datetime import UTC, date, datetime
from decimal import Decimal
from io import BytesIO
from itertools import count

import avro.io
import avro.schema
from hypothesis import given, settings
from hypothesis import strategies as st

from harness.app_records.schema import load_schema

TEXT = st.text(max_size=4)
FLOATS = {size: st.floats(allow_nan=False, allow_infinity=False, width=size) for size in (32, 64)}


def integers(bits):
    return st.integers(-(2 ** (bits - 1)), 2 ** (bits - 1) - 1)


def same(values):
    return values.map(lambda value: (value, value))


def as_latin_1(values):
    return values.map(lambda value: (value.decode("latin-1"), value))


def as_iso(values):
    return values.map(lambda value: (value.isoformat(), value))


def in_millis(moment):
    return moment.replace(microsecond=moment.microsecond // 1000 * 1000, tzinfo=UTC)


def unzipped(pairs):
    return {k: given for k, (given, _) in pairs.items()}, {k: v for k, (_, v) in pairs.items()}


def listed(pairs):
    return [given for given, _ in pairs], [value for _, value in pairs]


AMOUNTS = st.integers(-(10**9) + 1, 10**9 - 1).flatmap(
    lambda n: st.tuples(
        st.sampled_from(
            [str(Decimal(n).scaleb(-2)), n / 100, n.to_bytes(5, signed=True).decode("latin-1")]
        ),
        st.just(Decimal(n).scaleb(-2)),
    )
)
AVRO_SCALARS = [
    ("null", same(st.none())),
    ("boolean", same(st.booleans())),
    ("int", same(integers(32))),
    ("long", same(integers(64))),
    ("float", same(FLOATS[32] | st.integers(0, 9))),
    ("double", same(FLOATS[64] | st.integers(0, 9))),
    ("string", same(TEXT)),
    ("bytes", as_latin_1(st.binary(max_size=4))),
    ({"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}, AMOUNTS),
    ({"type": "int", "logicalType": "date"}, as_iso(st.dates(date(1900, 1, 1)))),
    (
        {"type": "long", "logicalType": "timestamp-millis"},
        as_iso(st.datetimes(datetime.fromisoformat("1900-01-01")).map(in_millis)),
    ),
]
"""Each type with its values, as pairs of the JSON and of what a reader must get."""


def branch_name(schema):
    return schema if isinstance(schema, str) else schema.get("name", schema["type"])


@st.composite
def avro_types(draw, names, depth=3):
    """The reader below returns a union's value together with the index of its branch."""
    kinds = [
        "scalar",
        "scalar",
        "enum",
        "fixed",
        *["record", "union", "array", "map"] * (depth > 0),
    ]
    kind, inner = draw(st.sampled_from(kinds)), avro_types(names, depth - 1)
    named = {"type": kind, "name": f"{draw(st.sampled_from('ab'))}.T{next(names)}"}
    if kind == "scalar":
        return draw(st.sampled_from(AVRO_SCALARS))
    if kind == "enum":
        return named | {"symbols": ["A", "B"]}, same(st.sampled_from("AB"))
    if kind == "fixed":
        return named | {"size": 2}, as_latin_1(st.binary(min_size=2, max_size=2))
    if kind in ("array", "map"):
        schema, values = draw(inner)
        if kind == "array":
            return {"type": kind, "items": schema}, st.lists(values, max_size=2).map(listed)
        entries = st.dictionaries(TEXT, values, max_size=2)
        return {"type": kind, "values": schema}, entries.map(unzipped)
    parts = draw(st.lists(inner, min_size=1, max_size=4))
    if kind == "record":
        fields = [{"name": f"f{n}", "type": schema} for n, (schema, _) in enumerate(parts)]
        values = st.fixed_dictionaries({f"f{n}": values for n, (_, values) in enumerate(parts)})
        return named | {"fields": fields}, values.map(unzipped)
    branches = {branch_name(s): (s, v) for s, v in parts if not isinstance(s, list)}
    branches = branches or {"null": AVRO_SCALARS[0]}

    def in_branch(index, name):
        return branches[name][1].map(
            lambda pair: (None if name == "null" else {name: pair[0]}, (index, pair[1]))
        )

    values = st.one_of([in_branch(index, name) for index, name in enumerate(branches)])
    return [schema for schema, _ in branches.values()], values


class BranchReader(avro.io.DatumReader):
    def read_union(self, writers_schema, readers_schema, decoder):
        index = decoder.read_long()
        return index, self.read_data(*[writers_schema.schemas[index]] * 2, decoder)


@given(data=st.data())
def test_apache_avro_reads_what_a_template_means(tmp_path_factory, data):
    parts = data.draw(st.lists(avro_types(count()), min_size=1, max_size=5))
    fields = [{"name": f"f{n}", "type": schema} for n, (schema, _) in enumerate(parts)]
    text = json.dumps({"type": "record", "name": "a.Root", "fields": fields})
    (path := tmp_path_factory.mktemp("avro") / "a.avsc").write_text(text)
    template, expected = unzipped({f"f{n}": data.draw(v) for n, (_, v) in enumerate(parts)})

    content = BytesIO(load_schema(str(path)).encode(json.dumps(template).encode()))

    assert BranchReader(avro.schema.parse(text)).read(avro.io.BinaryDecoder(content)) == expected
    assert content.read() == b""


def varint(stream):
    byte = stream.read(1)[0]
    return byte & 0x7F | (varint(stream) << 7 if byte & 0x80 else 0)


def signed(stream):
    return (varint(stream) + 2**63) % 2**64 - 2**63


def zigzag(stream):
    return (number := varint(stream)) >> 1 ^ -(number & 1)


def delimited(stream):
    return stream.read(varint(stream))


def packed(layout):
    return lambda stream: struct.unpack(layout, stream.read(struct.calcsize(layout)))[0]


PROTO_SCALARS = [
    ("bool", same(st.booleans()), varint),
    ("int32", same(integers(32)), signed),
    ("int64", integers(64).map(lambda n: (str(n), n)), signed),
    ("sint64", same(integers(64)), zigzag),
    ("sfixed32", same(integers(32)), packed("<i")),
    ("double", same(FLOATS[64]), packed("<d")),
    ("string", same(TEXT), lambda stream: delimited(stream).decode()),
    ("bytes", st.binary(max_size=4).map(lambda b: (b64encode(b).decode(), b)), delimited),
]
"""Each with a reader that follows Protobuf's guide to its encoding."""


@st.composite
def messages(draw, definitions, depth=2):
    """Add a message to `definitions`. In proto2 no field is packed, and zeros are written."""
    kinds = st.sampled_from(PROTO_SCALARS)
    kinds |= messages(definitions, depth - 1) if depth else st.nothing()
    fields = draw(st.dictionaries(st.integers(1, 300), st.tuples(st.booleans(), kinds), max_size=5))
    lines, values = [], {}
    for number, (is_repeated, (kind, own, _)) in fields.items():
        lines.append(f"{'repeated' if is_repeated else 'optional'} {kind} f{number} = {number};")
        several = st.lists(own, min_size=1, max_size=2).map(listed)
        values[f"f{number}"] = several if is_repeated else own

    def read(stream):
        body, message = BytesIO(content := delimited(stream)), {}
        while body.tell() < len(content):
            is_repeated, (_, _, read_field) = fields[number := varint(body) >> 3]
            name, value = f"f{number}", read_field(body)
            message[name] = [*message.get(name, ()), value] if is_repeated else value
        return message

    definitions.append(f"message {(name := f'M{len(definitions)}')} {{ {' '.join(lines)} }}")
    return name, st.fixed_dictionaries({}, optional=values).map(unzipped), read


@settings(max_examples=settings().max_examples // 8)  # Each example starts protoc.
@given(data=st.data())
def test_protobufs_wire_format_has_what_a_template_means(tmp_path_factory, data):
    name, values, read = data.draw(messages(definitions := ['syntax = "proto2";']))
    (path := tmp_path_factory.mktemp("proto") / "a.proto").write_text("\n".join(definitions))
    template, expected = data.draw(values)

    content = load_schema(f"{path}#{name}").encode(json.dumps(template).encode())

    length = bytes([len(content) & 0x7F | 0x80, len(content) >> 7])
    assert read(BytesIO(length + content)) == expected

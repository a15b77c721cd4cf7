"""Schema files as people have them, and the bytes that templates become."""

import json

import pytest

from harness.app_records.avro_idl import parse_idl
from harness.app_records.schema import Undecodable, load_schema
from harness.core.app.model import id_of, uuid_of
from harness.core.errors import UsageError

MONEY = {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}
PROTO3 = 'syntax = "proto3"; '


def record(name, **fields):
    listed = [{"name": field, "type": kind} for field, kind in fields.items()]
    return {"type": "record", "name": name, "fields": listed}


def timestamp(unit):
    return {"type": "long", "logicalType": f"timestamp-{unit}"}


@pytest.fixture
def load(tmp_path):
    """Write the files of a repository, and load the first."""
    (tmp_path / ".git").mkdir()

    def write_and_load(files, name=""):
        for file, content in files.items():
            (tmp_path / file).parent.mkdir(parents=True, exist_ok=True)
            text = content if isinstance(content, str) else json.dumps(content)
            (tmp_path / file).write_text(text)
        return load_schema(f"{tmp_path / next(iter(files))}#{name}")

    return write_and_load


def encoded(schema, value):
    return schema.encode(json.dumps(value).encode()).hex()


@pytest.mark.parametrize(
    ("kind", "value", "expected"),
    [
        ("bytes", "\xfe\x80", "04fe80"),
        ({"type": "fixed", "name": "F", "size": 2}, "\xfe\x80", "fe80"),
        (MONEY, "\xff\x38", "04ff38"),
        (MONEY, "-2.00", "04ff38"),
        (MONEY, -2, "04ff38"),
        (["int", "double"], {"double": 1}, "02000000000000f03f"),
        (["int", "long"], {"long": 1}, "0202"),
        (["double", "long"], 1, "0202"),
        (["string", {"type": "enum", "name": "a.E", "symbols": ["X"]}], {"E": "X"}, "0200"),
        ([MONEY, "string"], "free", "020866726565"),
        (timestamp("millis"), "1970-01-01T00:00:00.001", "02"),
        (timestamp("nanos"), "1970-01-01T01:00:00.000001+01:00", "d00f"),
        ({"type": "string", "logicalType": "date"}, "now", "066e6f77"),
    ],
)
def test_an_avro_value_has_the_bytes_of_the_specification(load, kind, value, expected):
    assert encoded(load({"a.avsc": record("A", v=kind)}), {"v": value}) == expected


@pytest.mark.parametrize(
    ("kind", "default", "expected"),
    [
        ("bytes", "\xff", "02ff"),
        (MONEY, "0", "0230"),
        ({"type": "double"}, 0, "00" * 8),
        (["double", "int"], 0, "00" * 9),
        (record("B", b="bytes"), {"b": "\xff"}, "02ff"),
    ],
)
def test_a_field_that_is_left_out_has_its_default(load, kind, default, expected):
    schema = record("A") | {"fields": [{"name": "v", "type": kind, "default": default}]}

    assert encoded(load({"a.avsc": schema}), {}) == expected


@pytest.mark.parametrize(
    ("kind", "value", "message"),
    [
        ("bytes", "€", "one character up to"),
        ("string", "\ud800", "must be string"),
        (MONEY, "2,00", r"must be decimal\(9, 2\)"),
        (["null", "int"], "a", "must be int"),
        ([record("B", n="int"), record("C", n="int")], {"n": 1}, "could be B or C"),
    ],
)
def test_an_avro_value_that_could_be_misread_is_rejected(load, kind, value, message):
    with pytest.raises(UsageError, match=message):
        encoded(load({"a.avsc": record("A", v=kind)}), {"v": value})


def test_a_timestamp_that_python_lacks_does_not_hide_the_other_fields(load):
    schema, value = load({"a.avsc": record("A", n="int", t=timestamp("millis"))}), 2**63 - 1

    assert schema.decode(schema.encode(b'{"n": 1, "t": %d}' % value)) == {"n": 1, "t": value}
    with pytest.raises(Undecodable):
        schema.decode(b"")


B, C = record("s.B", n="int"), record("s.C", n="int")
A = record("s.A", b="B")


@pytest.mark.parametrize(
    ("files", "name", "value", "expected"),
    [
        ({"a.avsc": f'/* " */ {json.dumps(B | {"doc": "a//b"})} // c'}, "", {"n": 1}, "02"),
        ({"x/y/a.avsc": A, "z/b.avsc": B, "z/broken.avsc": "B{"}, "", {"b": {"n": 1}}, "02"),
        ({"x/a.avsc": A, "x/b.avsc": B, "b.avsc": record("s.B")}, "", {"b": {"n": 1}}, "02"),
        (
            {"a.avsc": record("s.A", b={"type": "B"}, d="D"), "d.avsc": record("s.D", b=B)},
            "",
            {"b": {"n": 1}, "d": {"b": {"n": 2}}},
            "0204",
        ),
        ({"a.avsc": ["s.B", "s.C"], "b.avsc": B, "c.avsc": C}, "", {"s.C": {"n": 1}}, "0202"),
        ({"a.avsc": ["s.B", "s.C"], "b.avsc": B, "c.avsc": C}, "C", {"n": 1}, "02"),
        ({"a.avsc": ["null", B]}, "", {"n": 1}, "0202"),
        ({"a.avsc": [B, C]}, "", {"C": {"n": 1}}, "0202"),
        ({"a.avsc": [B, A]}, "A", {"b": {"n": 1}}, "02"),
        ({"a.avsc": [B]}, "", {"n": 1}, "02"),
        (
            {"a.avpr": {"protocol": "P", "namespace": "s", "types": [B, record("A", b="B")]}},
            "",
            {"b": {"n": 1}},
            "02",
        ),
        (
            {
                "a.avdl": 'protocol P { import idl "2/b.avdl"; record A { s.B b; } }',
                "1/b.avsc": record("s.B"),
                "2/b.avdl": "namespace s; record B { int? n = 7; }",
            },
            "",
            {"b": {}},
            "000e",
        ),
        ({"a.avdl": "namespace s; schema array<B>; record B { int n; }"}, "", [{"n": 1}], "020200"),
        ({"a.json": {"id": 7, "schema": json.dumps(B)}}, "", {"n": 1}, "02"),
    ],
)
def test_an_avro_schema_is_found_in_its_files(load, files, name, value, expected):
    schema = load(files, name)

    assert encoded(schema, value) == expected
    assert encoded(load({"registered/r.avsc": schema.source.texts[-1]}), value) == expected


@pytest.mark.parametrize(
    ("files", "message"),
    [
        ({"a.avsc": A}, "uses the type s.B, which no"),
        ({"a.avsc": A, "1/b.avsc": B, "2/b.avsc": record("s.B")}, "define s.B differently"),
        ({"a.avsc": record("s.A", b=B, c=record("B"))}, "two different definitions of s.B"),
        ({"a.avsc": [B, C]}, "a.avsc#NAME with one of: s.B, s.C. If it is a union"),
        ({"a.avdl": "record A {} record B {}"}, "one of: A, B"),
        ({"a.avdl": "record A {\n int a\n}"}, "line 3 has `}` in place of `;`"),
        ({"a.avdl": "protocol P { record A {}"}, "it ends where"),
        ({"a.json": {"n": 1, "items": [{}]}}, "every record would fit"),
        ({"a.json": {"$defs": {"A": {}, "B": {}}}}, "one of: A, B"),
        ({"a.json": {"$ref": "https://example.invalid/b.json"}}, "Nothing is downloaded"),
        ({"a.json": {"$ref": "#"}}, "leads to no schema"),
        ({"a.proto": f'{PROTO3} import "x/b.proto";'}, "needs the import x/b.proto"),
    ],
)
def test_a_schema_that_could_be_misread_is_rejected(load, files, message):
    with pytest.raises(UsageError, match=message):
        encoded(load(files), {"n": 1})


def test_idl_becomes_the_json_of_its_types():
    types = parse_idl("""
        @namespace("s") protocol P {
          /** A size. */ enum Size { S, /** Large. */ L } = S;
          @aliases(["H"]) fixed Hash(4);
          error `error` {
            @logicalType("timestamp-micros") long? at = null;  // record X {
            map<array<decimal(5, 2)>> @order("ignore") m = {"k": []}, other;
            union { date, `error` } u = -1;
          }
          void ping(int n = 1) throws `error`;
        }""")["types"]

    money = MONEY | {"precision": 5}
    prices = {"type": "map", "values": {"type": "array", "items": money}}
    assert types == [
        {"type": "enum", "name": "Size", "doc": "A size.", "symbols": ["S", "L"], "default": "S"},
        {"type": "fixed", "name": "Hash", "aliases": ["H"], "size": 4},
        {
            "type": "error",
            "name": "error",
            "fields": [
                {"name": "at", "type": ["null", timestamp("micros")], "default": None},
                {"name": "m", "type": prices, "order": "ignore", "default": {"k": []}},
                {"name": "other", "type": prices},
                {
                    "name": "u",
                    "type": [{"type": "int", "logicalType": "date"}, "error"],
                    "default": -1,
                },
            ],
        },
    ]


NEEDS_N = {"type": "object", "required": ["n"]}
URL = "https://example.invalid/v1"


def holding(reference):
    return {"properties": {"id": {"$ref": reference}}}


@pytest.mark.parametrize(
    ("files", "name"),
    [
        (
            {
                "x/a.json": holding("../y/b.json"),
                "y/b.json": {"$ref": "c.json#/$defs/C"},
                "y/c.json": {"$defs": {"C": NEEDS_N | holding("../x/a.json")}},
            },
            "",
        ),
        ({"a.json": {"$id": f"{URL}/a.json", **holding("b.json")}, "b.json": NEEDS_N}, ""),
        ({"a.json": holding(f"{URL}/b"), "x/other.json": {"$id": f"{URL}/b", **NEEDS_N}}, ""),
        ({"a.json": {"definitions": {"A": holding("#/definitions/B"), "B": NEEDS_N}}}, "A"),
        ({"a.json": {"$defs": {"A": holding("#/$defs/B"), "B": NEEDS_N}}}, "/$defs/A"),
        ({"a.json": {"components": {"schemas": {"A": holding("b.json")}}}, "b.json": NEEDS_N}, "A"),
        (
            {
                "a.json": {
                    "$schema": "http://json-schema.org/draft-04/schema#",
                    **holding("b.json"),
                },
                "b.json": NEEDS_N,
            },
            "",
        ),
        (
            {
                "a.avsc": {"schemaType": "JSON", "schema": json.dumps(holding("b.json"))},
                "b.json": NEEDS_N,
            },
            "",
        ),
    ],
)
def test_a_json_schema_follows_its_references(load, files, name):
    own = load(files, name)

    for schema in (own, load({"registered/r.json": own.source.texts[-1]})):
        assert schema.decode(schema.encode(b'{"id": {"n": 1}}')) == {"id": {"n": 1}}
        with pytest.raises(UsageError, match="in the field id, 'n' is a required"):
            schema.encode(b'{"id": {}}')


def test_protobuf_imports_are_built_in_or_found_in_the_project(load):
    text = f"""{PROTO3} import "google/type/date.proto"; import "confluent/type/decimal.proto";
        import "confluent/meta.proto"; import "shared/b.proto";
        message A {{ message In {{
            google.type.Date d = 1; confluent.type.Decimal m = 2; B b = 3; }} }}"""
    response = {"schemaType": "PROTOBUF", "schema": text}
    files = {"x/a.json": response, "y/shared/b.proto": f"{PROTO3} message B {{ int32 n = 1; }}"}

    schema = load(files, "A.In")

    value = {"d": {"day": 2}, "m": {"scale": 1}, "b": {"n": 3}}
    assert encoded(schema, value) == "0a021802" + "12021801" + "1a020803"
    assert schema.source.position.hex() == "040000"


def test_an_id_in_protobuf_bytes_is_not_taken_for_base64(load):
    text = f"""{PROTO3} import "google/protobuf/wrappers.proto";
        message A {{ repeated bytes b = 1; map<string, google.protobuf.BytesValue> m = 2; }}"""
    schema, own, uuid = load({"a.proto": text}), id_of("0" * 8, 1), uuid_of("0" * 8, 1)

    content = encoded(schema, {"b": [own, "1000000123", "/w=="], "m": {"k": uuid}})

    assert schema.decode(bytes.fromhex(content)) == {
        "b": [own.encode(), b"1000000123", b"\xff"],
        "m": {"k": {"value": bytes.fromhex(uuid.replace("-", ""))}},
    }
    with pytest.raises(UsageError, match="needs base64 or an id"):
        encoded(schema, {"b": ["two words"]})


def test_a_schema_in_yaml_has_the_values_of_json(load):
    api = """
    openapi: 3.1.0
    components:
      schemas:
        Parcel:
          properties:
            country: {enum: [NO, 2027-01-05, 010, null]}
            grams: {$ref: weight.yml}
          additionalProperties: false
    """
    schema = load({"api.yaml": api, "weight.yml": "type: integer\nmaximum: 1e3"}, "Parcel")

    for country in ("NO", "2027-01-05", "010", None):
        assert encoded(schema, {"country": country, "grams": 1000})
    for wrong in ({"country": False}, {"grams": 1001}, {"other": 1}):
        with pytest.raises(UsageError, match="does not fit"):
            encoded(schema, wrong)


@pytest.mark.parametrize("text", ["a: [", "a: &a [*a]", "a: !!binary YQ==", "a: !!bool maybe"])
def test_yaml_that_is_no_json_document_is_refused(load, text):
    with pytest.raises(UsageError, match=r"The schema .*api\.yaml"):
        load({"api.yaml": text})

"""What a run reads from a schema registry and writes to it, against a mock on loopback."""

import json
import re
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from types import SimpleNamespace
from urllib.parse import unquote, urlsplit

import pytest

from harness.app_records.finder import IdFinder
from harness.app_records.numbers import NUMBER_FORMS
from harness.app_records.rows import KeyDecoder
from harness.app_records.schema import load_schema
from harness.core.app.formats import AppFormats, InputFormat
from harness.core.errors import UsageError
from harness.run.app.preparation import register_schemas
from tests.scenarios import scenario_of

ORDER = {"title": "Order", "type": "object"}
LINE = {"type": "record", "name": "shop.Line", "fields": [{"name": "n", "type": "int"}]}
FIELDS = [{"name": "id", "type": "string"}, {"name": "line", "type": ["null", "shop.Line"]}]
AVRO = {"type": "record", "name": "shop.Order", "fields": FIELDS}
LINE_PROTO = 'syntax = "proto3"; message Line { string id = 1; }'
PROTO = """syntax = "proto3"; import "line.proto"; import "google/protobuf/timestamp.proto";
message Other {} message Order { string id = 1; Line line = 2; }"""
FILES = {
    "order.json": json.dumps(ORDER, indent=1),
    "order.avsc": json.dumps(AVRO, indent=2),
    "line.avsc": json.dumps(LINE),
    "order.proto": PROTO,
    "line.proto": LINE_PROTO,
}


def content(schema):
    """Like Confluent's registry it ignores comments, and like Apicurio it compares the layout."""
    text = schema["schema"]
    return re.sub("//.*", "", text), schema.get("references") or []


class Registry(HTTPServer):
    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.schemas, self.writes, self.status = [], [], 200

    def add(self, subject, schema, references=()):
        """Each reference is a name and a subject, whose first version is meant."""
        self.schemas.append(
            {
                "subject": subject,
                "id": 101 + len(self.schemas),
                "version": len(self.of(subject)) + 1,
                "schema": schema if isinstance(schema, str) else json.dumps(schema),
                "references": [{"name": n, "subject": s, "version": 1} for n, s in references],
            }
        )
        return self.schemas[-1]

    def of(self, subject):
        return [each for each in self.schemas if each["subject"] == subject]


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        _, kind, subject, *rest = self.path_parts()
        if kind == "schemas":
            self.answer(next((s for s in self.server.schemas if str(s["id"]) == rest[0]), None))
            return
        version = rest[1:]
        versions = self.server.of(subject)
        self.answer(versions[int(version[0]) - 1] if version else [v["version"] for v in versions])

    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        _, _, subject, *is_write = self.path_parts()
        same = [each for each in self.server.of(subject) if content(each) == content(body)]
        if is_write:
            self.server.writes.append(subject)
            same = same or [self.server.add(subject, body["schema"])]
        self.answer(same and same[0])

    def path_parts(self):
        return list(map(unquote, urlsplit(self.path).path.split("/")))

    def answer(self, document):
        self.send_response(self.server.status if document else 404)
        if not document or self.server.status != 200:
            document = {"error_code": 40403, "message": "No"}
        self.send_header("Content-Length", str(len(text := json.dumps(document).encode())))
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *_):
        pass


@pytest.fixture
def registry(monkeypatch):
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    with Registry() as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def prefix(tmp_path, registry):
    for name, text in FILES.items():
        (tmp_path / name).write_text(text)

    def prepare(file, is_own=False, **flags):
        formats = scenario_of(
            {
                "app": "./a",
                "app_input": "in",
                "app_output": "out",
                "app_record": '{"id": "{id}"}',
                "app_schema": f"{tmp_path}/{file}",
                "app_registry": registry.url,
                **flags,
            }
        ).workload.formats
        return register_schemas(formats, registry.url, "0" * 16, is_own=is_own).prefixes["in"]

    return prepare


@pytest.mark.parametrize("permission", ["off", "on"])
@pytest.mark.parametrize(
    ("file", "schema", "imported"),
    [
        ("order.json", ORDER, None),
        ("order.avsc", AVRO, ("shop.Line", LINE)),
        (
            "order.avsc",
            AVRO | {"fields": [FIELDS[0], {"name": "line", "type": ["null", LINE]}]},
            None,
        ),
        ("order.proto#Order", f"{PROTO}\n", ("line.proto", LINE_PROTO)),
        ("order.proto#Order", f"{PROTO}// A comment", ("line.proto", LINE_PROTO)),
    ],
    ids=["json", "avro with a reference", "avro in one piece", "protobuf", "comment"],
)
def test_a_registered_file_is_found_and_nothing_is_written(
    registry, prefix, permission, file, schema, imported
):
    registry.add("shared", imported[1] if imported else {})
    registry.add("in-value", schema, [(imported[0], "shared")] if imported else [])
    registry.add("in-value", {"title": "A later version"})

    found = prefix(file, app_register_schemas=permission)

    assert found == "0000000066" + "0202" * ("proto" in file)
    assert registry.writes == []


@pytest.mark.parametrize("file", ["order.json", "order.avsc", "order.proto#Order"])
@pytest.mark.parametrize("subject", ["in-value", "other-value"])
def test_a_missing_schema_is_an_error_that_names_the_flag(registry, prefix, file, subject):
    registry.add(subject, {"title": "Another"})

    with pytest.raises(UsageError, match=r"in-value has no version .* --app-register-schemas"):
        prefix(file)
    assert registry.writes == []


def test_a_version_that_refers_to_another_definition_is_not_the_file(registry, prefix):
    registry.add("shared", LINE | {"fields": []})
    registry.add("shared", LINE)
    registry.add("in-value", AVRO, [("shop.Line", "shared")])

    with pytest.raises(UsageError, match="has no version"):
        prefix("order.avsc")


def test_a_refused_lookup_is_not_taken_for_a_missing_schema(registry, prefix):
    registry.add("in-value", ORDER)
    registry.status = 403

    with pytest.raises(UsageError, match="did not look up the schema of in"):
        prefix("order.json", app_register_schemas="on")


@pytest.mark.parametrize("permission", [{"is_own": True}, {"app_register_schemas": "on"}])
@pytest.mark.parametrize("file", ["order.json", "order.avsc", "line.proto"])
def test_a_schema_is_registered_with_permission_and_then_found(registry, prefix, permission, file):
    assert prefix(file, **permission) == prefix(file) == "0000000065" + "00" * ("proto" in file)
    assert registry.writes == ["in-value"]


@pytest.mark.parametrize("index", [0, 1, 63, 64, 70])
def test_the_position_of_a_message_is_that_of_confluents_serializer(tmp_path, prefix, index):
    messages = " ".join(f"message M{99 - n} {{ string id = 1; }}" for n in range(71))
    (file := tmp_path / "many.proto").write_text(f'syntax = "proto3"; {messages}')

    registered = prefix(f"many.proto#M{99 - index}", is_own=True)

    assert registered[10:] == load_schema(f"{file}#M{99 - index}").source.position.hex()


def test_an_unknown_schema_id_is_an_error_only_in_a_value(registry):
    formats = AppFormats(inputs={"in": InputFormat(record="{number}")}, registry=registry.url)
    finder, number = IdFinder(formats, "0" * 16), NUMBER_FORMS["number"].number_of(5, "0" * 16, 1)
    window = (7).to_bytes(8) + (1_800_000_000_000).to_bytes(8)
    framed = registry.add("out-value", {"$schema": "", "type": "array"})["id"].to_bytes(5)

    def output(key, value):
        return SimpleNamespace(key=lambda: key, value=lambda: value, headers=list, topic=str)

    assert finder.in_record(output(window, framed + b"%d" % number)) == [5]
    with pytest.raises(UsageError, match="does not have the schema 0"):
        finder.in_record(output(None, window))


@pytest.mark.parametrize("text", [b"1", b"100", b"1000", b"customer-100"])
@pytest.mark.parametrize("window", [b"", (1_800_000_000_000).to_bytes(8)], ids=["plain", "window"])
def test_the_prefix_of_a_key_is_not_taken_for_a_time(tmp_path, registry, text, window):
    (path := tmp_path / "key.avsc").write_text('"string"')
    registry.add("out-key", '"string"')["id"] = 1
    decode = KeyDecoder(AppFormats(registry=registry.url, key_schemas={"out": str(path)}), "out")

    assert decode((1).to_bytes(5) + bytes([2 * len(text)]) + text + window) == text + window

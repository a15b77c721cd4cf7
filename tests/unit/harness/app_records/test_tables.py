"""Seeded placeholders, the event time, and the columns that records and dumps get."""

import json
import struct
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from harness.app_records import rows
from harness.app_records.columns import Columns
from harness.app_records.protobuf import registered_decoder
from harness.app_records.render import Renderer
from harness.app_records.templates import SAMPLE_RUN
from harness.core.app.event_clock import CLOSING_INPUTS, EventClock
from harness.core.app.formats import AppFormats
from harness.core.errors import UsageError
from tests.scenarios import scenario_of

FLAGS = {
    "app": "./sums",
    "app_input": "in",
    "app_output": "out",
    "app_expect": "SELECT 1 FROM `in`",
    "app_actual": "SELECT 1 FROM out",
}
FILTER = {"app_expect": None, "app_actual": None, "app_where": "n > 1"}
TIME = (1_800_000_000_000).to_bytes(8)


def renderer(record, seed=1, run_id=SAMPLE_RUN, **flags):
    formats = scenario_of(FLAGS | {"app_record": record, **flags}).workload.formats
    return Renderer(replace(formats, seed=seed), "in", run_id)


def test_seeded_values_cover_their_range_and_depend_only_on_the_seed():
    def records(**settings):
        render = renderer('[{int:-1..1}, {{int:-1..1}}, "{choice:a b|c}"]', **settings)
        return [tuple(json.loads(render(value).value)) for value in range(300)]

    assert set(records()) == {
        (x, y, z) for x in (-1, 0, 1) for y in (-1, 0, 1) for z in ("a b", "c")
    }
    assert records() == records(run_id="f" * 16) != records(seed=2)


def test_text_that_begins_with_a_seeded_value_is_not_taken_for_json():
    assert renderer("{choice:a|b} word")(0).value in (b"a word", b"b word")


def test_a_key_has_the_same_seeded_value_as_its_record():
    render = renderer("{int:1..999}", app_key="{int:1..999}")

    assert all(render(value).key == render(value).value for value in range(20))


def test_the_event_time_advances_and_is_the_timestamp_of_the_record():
    first, second = map(renderer("{event_time} {event_time_ms}"), (0, 1))

    assert second.value == b"2027-01-15T08:00:00.010Z 1800000000010"
    assert second.time_ms == first.time_ms + 10
    assert renderer("{now}")(0).time_ms == 0


def test_the_inputs_that_close_windows_share_a_time_after_all_earlier_ones():
    clock = EventClock().starting(datetime(2027, 1, 2, 15, 40, tzinfo=UTC))

    later = clock.after_jump(60, last_sequence=5000)

    assert clock.origin_ms == datetime(2027, 1, 2, 3, tzinfo=UTC).timestamp() * 1000
    assert {later.time_ms(n) for n in range(5000, 5500 + CLOSING_INPUTS)} == {later.floor_ms}
    assert later.floor_ms >= clock.time_ms(5500) + 60_000
    assert later.after_jump(60, 5480).floor_ms >= later.floor_ms + 60_000


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ({"app_record": "{int:5..1}"}, "from low to high"),
        ({"app_record": "{int:1-5}"}, "from low to high"),
        ({"app_record": "{choice:a,b}"}, "several values"),
        ({"app_actual": None}, "Give both"),
        ({"app_actual": " "}, "Give both"),
        ({"app_where": "n > 1"}, "or only --app-where"),
        ({"guarantee": "at-most-once"}, "at-most-once"),
        ({"app_ordered": True}, "follows ids"),
        ({"app_output": "dump", "app_dump": "cat out"}, "two tables named dump"),
        ({"app_expect": None, "app_actual": None, "app_close_windows": "1m"}, "needs --app-expect"),
        ({"app_record": "{event_time:%Y-%L}"}, "%L is no code"),
        *(({"app_tolerance": t}, "write an amount") for t in ("", "-1", "n=", "1,2", "100%", "1,")),
        (FILTER | {"app_tolerance": "1"}, "--app-tolerance needs"),
        ({"app_partitioner": "sticky"}, "crc32"),
        ({"port": 65535}, "choose 1 to 65533"),
        (FILTER | {"app_record": "x"}, "{id}"),
        (FILTER | {"app_output": "a,b"}, "--app-require"),
    ],
)
def test_settings_that_do_not_fit_are_rejected(flags, message):
    with pytest.raises(UsageError) as error:
        scenario_of({name: value for name, value in (FLAGS | flags).items() if value is not None})

    assert message in str(error.value)


@pytest.mark.parametrize(
    ("keys", "layout"),
    [
        ([b"7", "münchen".encode()], ("text", "")),
        ([b"ABCD", (7).to_bytes(4)], ("int32", "")),
        ([(7).to_bytes(8)], ("int64", "")),
        ([b"abcd" + TIME, b"x" + TIME], ("text", "time")),
        ([(7).to_bytes(8) + TIME], ("int64", "time")),
        ([b"abcd" + TIME + TIME], ("text", "session")),
        ([b"\xff"], ("binary", "")),
    ],
)
def test_the_layout_of_the_keys_fits_all_of_them(keys, layout):
    columns = Columns()
    for key in keys:
        columns.add(key, None, None)

    assert columns.layouts[0] == layout


def test_a_field_has_the_type_of_all_its_values():
    columns = Columns()
    for record in (
        {"a": 1, "b": None, "c": [], "d": 1},
        {"a": 0.5, "b": {"x": True}, "c": [1], "d": "x"},
    ):
        columns.add(None, b"{}", record)

    assert columns.fields == {"a": "double", "b": {"x": "boolean"}, "c": ["long"], "d": "string"}


def test_a_request_has_the_fields_of_its_body():
    key, (_, body) = rows.request_row(b'POST /pay X-Note={a} {"to": {"id": 1}}')

    assert (key, body) == (b"POST /pay", {"to": {"id": 1}})


def test_avro_is_stored_as_json(tmp_path):
    fields = [
        {"name": "raw", "type": "bytes"},
        {"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}},
    ]
    (path := tmp_path / "a.avsc").write_text(
        json.dumps({"type": "record", "name": "A", "fields": fields})
    )

    content, _ = rows.ValueDecoder(AppFormats(schemas={"out": str(path)}), "out")(b"\x02\xff\x02")

    assert json.loads(content) == {"raw": "/w==", "at": "1970-01-01 00:00:00.001000+00:00"}


def test_a_registered_protobuf_schema_gives_the_names_of_fields_and_enums():
    imported = {"a/state.proto": 'syntax = "proto3"; enum State { NEW = 0; PAID = 1; }'}
    text = 'syntax = "proto3"; import "a/state.proto"; message A {} message B { State state = 1; }'

    assert registered_decoder(text, imported)(b"\x02\x02\x08\x01") == {"state": "PAID"}


@pytest.mark.parametrize(
    ("layout", "text"),
    [
        ("%Y-%m-%dT%H:%M:%S.%z", "2027-01-15T08:00:01.+0000"),
        ("%s.%3f", "1800000001.230"),
        ("%d %b, 100%%s", "15 Jan, 100%s"),
    ],
)
def test_the_event_time_has_a_format(layout, text):
    record = renderer(f"{{event_time:{layout}}}")(123)

    assert (record.value.decode(), record.time_ms) == (text, 1_800_000_001_230)


def test_the_event_time_has_a_gap_after_every_key_was_used_twice():
    render = renderer("{event_time_ms}", app_event_gap="5m")

    times_ms = [int(render(value).value) for value in (0, 959, 960, 961)]

    assert [each - times_ms[0] for each in times_ms] == [0, 9_590, 309_600, 309_610]


@pytest.mark.parametrize(
    ("layout", "numbers", "encoding"),
    [
        (">d", [0, 8.25, -7.1, float("nan")], "double"),
        (">q", [0, 0], "int64"),
        (">q", [0, -1], "int64"),
        (">q", [9 * 10**15], "int64"),
    ],
)
def test_a_binary_double_is_told_from_an_integer(layout, numbers, encoding):
    columns = Columns()
    for number in numbers:
        columns.add(None, struct.pack(layout, number), None)

    assert columns.value == encoding


def test_an_input_may_be_a_binary_double():
    assert renderer("double:{key}.5")(4).value == struct.pack(">d", 1.5)


@pytest.mark.parametrize(
    ("schema", "key", "encoded", "text"),
    [
        ("string", "{key}", b"\x021", b"1"),
        ("long", "{key}", b"\x02", b"1"),
        (
            {"type": "record", "name": "K", "fields": [{"name": "id", "type": "string"}]},
            '{"id": "c{key}"}',
            b"\x04c1",
            b'{"id": "c1"}',
        ),
    ],
)
def test_an_avro_key_is_encoded_and_read_again(tmp_path, schema, key, encoded, text):
    (path := tmp_path / "key.avsc").write_text(json.dumps(schema))
    flags = {"app_key": key, "app_key_schema": str(path), "app_topic_schema": [f"out/key={path}"]}
    decode = rows.KeyDecoder(scenario_of(FLAGS | flags).workload.formats, "out")

    assert renderer("x", **flags)(4).key == encoded
    assert (decode(encoded), decode(encoded + TIME)) == (text, text + TIME)

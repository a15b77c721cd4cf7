"""Keys, headers, schemas and the forms of an id."""

import json
import uuid
from random import Random
from types import SimpleNamespace

import pytest

from harness.app_records.finder import IdFinder
from harness.app_records.numbers import NUMBER_FORMS, UNUSED_PRODUCER
from harness.app_records.render import Renderer
from harness.app_records.schema import load_schema
from harness.core.app.model import INPUT_HEADER, uuid_of, values_of_ids
from harness.core.errors import UsageError
from harness.core.op import value_of
from harness.journals.run_dir import RunDir
from harness.run.scenario_run import ScenarioRun
from kafka_chaos.cli.scenario_file import scenario_flags
from kafka_chaos.configuration.stored_run import repeated
from tests.documented import ROOT
from tests.scenarios import scenario_of

RUN = "0123456789abcdef"
APP = {"app": "./worker", "app_input": "in", "app_output": "out"}
PROTO = ROOT / "tests" / "suites" / "programs" / "shop.proto"
MONEY = {"type": "bytes", "logicalType": "decimal", "precision": 6, "scale": 2}
SCHEMAS = {
    "line.avsc": {
        "type": "record",
        "name": "shop.Line",
        "fields": [{"name": "price", "type": MONEY}],
    },
    "order.avsc": {
        "type": "record",
        "name": "Order",
        "namespace": "shop",
        "fields": [
            {"name": "id", "type": "int"},
            {"name": "note", "type": ["null", "string"]},
            {
                "name": "at",
                "type": {"type": "long", "logicalType": "timestamp-millis"},
                "default": 0,
            },
            {"name": "lines", "type": {"type": "array", "items": "Line"}, "default": []},
        ],
    },
    "order.json": {"properties": {"id": {"type": "integer"}}, "required": ["id"]},
}


@pytest.fixture
def schemas(tmp_path):
    for name, schema in SCHEMAS.items():
        (tmp_path / name).write_text(json.dumps(schema))
    return {
        "avro": f"{tmp_path}/order.avsc",
        "json": f"{tmp_path}/order.json",
        "proto": f"{PROTO}#Order",
    }


def tools(**flags):
    formats = scenario_of({**APP, **flags}).workload.formats
    return Renderer(formats, "in", RUN), IdFinder(formats, RUN)


def output(value, key=None, headers=()):
    return SimpleNamespace(
        key=lambda: key, value=lambda: value, headers=lambda: headers, topic=lambda: "out"
    )


@pytest.mark.parametrize("form", ["{id}", "{uuid}", "{number}", "{number64}", "{{ number }}"])
@pytest.mark.parametrize("value", [0, value_of(2, 650_000), value_of(UNUSED_PRODUCER, 5)])
def test_each_form_of_an_id_is_found_again(form, value):
    render, finder = tools(app_record=f"order-{form},{{now}},{{now_ms}}", producers=3)

    assert finder.in_text(render(value).value) == [value]


def test_a_uuid_is_found_in_each_notation():
    own = uuid.UUID(uuid_of(RUN, 7))

    assert own.version == 4
    for content in (str(own).upper().encode(), own.hex.encode(), b"\0" + own.bytes):
        assert values_of_ids(content, RUN) == [7]


def test_prices_and_timestamps_are_never_ids():
    (render, finder), random = tools(app_record="{number} {number64}"), Random(1)
    number = render(7).value.split()[0].decode()
    seconds = [random.randrange(1_600_000_000, 3_999_999_999) for _ in range(5_000)]
    others = [f"{s * unit}" for s in seconds for unit in (1, 10**3, 10**6, 10**9)]
    others += [
        *map(str, range(100_000)),
        f"0.{number}",
        f"{number}.50",
        f"a{number}f",
        f"{number}1",
    ]

    assert finder.in_text(",".join(others).encode()) == []
    assert not finder.doubt


def test_other_numbers_in_the_range_of_the_ids_are_reported():
    _, finder = tools(app_record="{number}")

    finder.in_text(" ".join(str(1_200_000_000 + n) for n in range(20)).encode())

    assert "Use {number64}" in finder.doubt


def test_numbers_are_ignored_unless_a_template_has_one():
    assert tools()[1].in_text(b"%d" % NUMBER_FORMS["number"].number_of(7, RUN, 1)) == []


def test_a_binary_key_can_be_the_only_place_of_the_id():
    render, finder = tools(app_record="{}", app_key="int64:{number}", app_header=["type=a{key}"])

    record = render(9)

    assert (len(record.key), record.headers["type"]) == (8, b"a2")
    assert finder.in_record(output(b"{}", record.key)) == [9]
    assert finder.in_record(output(b"{}", headers=record.headers.items())) == []
    assert render.decode(record.headers[INPUT_HEADER], "in") == (9, None)


@pytest.mark.parametrize(
    ("kind", "more"),
    [
        ("avro", '"note": {"string": "a"}, "at": "{now}", "lines": [{"price": 1.5}]'),
        ("avro", '"note": "a", "at": {now_ms}'),
        ("json", '"note": "a"'),
        ("proto", '"placed_at": "{now}", "lines": [{"price": 1.5}]'),
    ],
)
def test_a_number_is_found_in_an_encoded_record(schemas, kind, more):
    render, finder = tools(
        app_record=f'{{"id": {{number}}, {more}}}',
        app_schema=schemas[kind],
        app_topic_schema=[f"out={schemas[kind]}"],
    )

    assert finder.in_record(output(render(9).value)) == [9]
    assert finder.in_record(output(b"\xff")) == []


@pytest.mark.parametrize(
    ("kind", "template", "message"),
    [
        ("avro", '{"id": "{id}"}', "the field id is .* but must be int"),
        ("avro", '{"id": {number64}}', "the field id is"),
        ("avro", '{"note": "{id}"}', "the field id is missing"),
        ("avro", '{"id": {number}, "notes": ""}', "no field notes"),
        ("avro", '{"id": {number}, "lines": [{"price": 1.555}]}', r"field lines\[0\].price"),
        ("avro", "{id}", "not valid JSON"),
        ("json", '{"id": "{uuid}"}', "in the field id"),
        ("proto", '{"id": "{uuid}"}', "id field"),
        ("proto", '{"order": {number}}', 'no field named "order"'),
    ],
)
def test_a_template_that_does_not_fit_names_the_field(schemas, kind, template, message):
    with pytest.raises(UsageError, match=message):
        tools(app_record=template, app_schema=schemas[kind])


@pytest.mark.parametrize("suffix", ["avsc", "json", "proto", "txt"])
@pytest.mark.parametrize("text", ["", "{", "[]", "7", '{"type": "thing"}', '{"type": "record"}'])
def test_a_broken_schema_is_a_usage_error(tmp_path, suffix, text):
    (path := tmp_path / f"a.{suffix}").write_text(text)

    with pytest.raises(UsageError):
        load_schema(str(path))


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ({"app_key": "int32:{uuid}"}, "integer of 32 bits"),
        ({"app_key": "{id}", "app_ordered": "on"}, "keys that repeat"),
        ({"app_topic_record": ["typo={id}"]}, "names 'typo'"),
        ({"app_registry": "registry"}, "must be a URL or a service"),
        ({"app_registry": "localhost:8081"}, "is not a URL"),
        ({"app_endpoint": "mailer:80"}, "at localhost"),
        ({"app_record": "{number}", "duration": "8h"}, "use {number64}"),
        ({"app_key": "NULL"}, "without a key, write none"),
        ({"app_topic_key": ["in=null"]}, "without a key, write none"),
        ({"app_input": None, "app_feed": "localhost:8080/orders"}, "beginning with http://"),
        ({"app_input": None, "app_feed": "POST http://shop/orders"}, "beginning with http://"),
        ({"app_dump": "http://localhost:9200/_search"}, "write curl URL"),
        ({"faults": "service_kill"}, "needs a service"),
    ],
)
def test_settings_that_cannot_work_are_rejected(flags, message):
    with pytest.raises(UsageError, match=message):
        tools(**flags)


def test_only_inputs_with_ids_of_their_own_get_producers_and_a_run_stores_them(tmp_path):
    scenario = scenario_of(
        {**APP, "app_input": "a,table,b", "app_joined": "c", "app_topic_record": ["table={key}"]}
    )
    run_dir = RunDir.create(tmp_path, scenario="app", seed=1)
    run_dir.update(seed=1, **ScenarioRun(scenario).described())

    clients = scenario.workload.clients(scenario.contract)
    assert {c.process: c.settings["topic"] for c in clients if c.role == "producer"} == {
        0: "a",
        1: "b",
    }
    assert scenario.workload.application.side_inputs == ("table", "c")
    assert repeated(run_dir)[0].workload == scenario.workload
    assert scenario_flags(scenario)["app-topic-record"] == ["table={key}"]


def test_validate_prints_a_record(invoke):
    code, _, err = invoke(
        "validate",
        "--app=a",
        "--app-input=in",
        "--app-input=more",
        "--app-output=out",
        "--app-key=int32:{key}",
        "--app-header=__TypeId__=[b]order",
        "--app-record={uuid}",
    )

    assert code == 0
    for text in ("A record of more:", "key: 0x00000000", "__TypeId__: [b]order", uuid_of(RUN, 0)):
        assert text in err


@pytest.mark.parametrize(
    ("kind", "code", "text"),
    [
        ("long", 0, 'decoded: {"id": 1000000'),
        ("double", 0, 'decoded: {"id": 1000000'),
        ("float", 2, "The id of --app-record is not in the bytes that a.avsc makes"),
        ({"type": "long", "logicalType": "timestamp-millis"}, 2, "is not in the bytes"),
    ],
)
def test_validate_looks_for_the_id_in_the_encoded_bytes(invoke, tmp_path, kind, code, text):
    schema = {"type": "record", "name": "A", "fields": [{"name": "id", "type": kind}]}
    (tmp_path / "a.avsc").write_text(json.dumps(schema))

    result, _, err = invoke(
        "validate",
        "--app=a",
        "--app-input=in",
        "--app-output=out",
        "--app-schema=a.avsc",
        '--app-record={"id": {number}}',
        "--app-key={id}",
    )

    assert (result, text in err) == (code, True)


def test_the_plan_has_the_length_of_an_outage(invoke):
    _, out, _ = invoke(
        "plan",
        "--app=a",
        "--app-input=in",
        "--app-endpoint=localhost:8025",
        "--json",
        "--app-cases=endpoint-fails,sigterm",
        "--app-outage=2m",
    )

    assert [step["hold_s"] == 120 for step in json.loads(out)["steps"]] == [False, True]

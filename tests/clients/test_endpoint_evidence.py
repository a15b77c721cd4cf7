"""What the recording endpoint keeps of the requests that it accepts, on loopback."""

import json
from contextlib import closing

import pyarrow.parquet as pq
import pytest
import urllib3

from harness.app_records import requests
from harness.app_records.templates import SAMPLE_RUN
from harness.cluster.docker.compose_files.redaction import add_secrets
from harness.core.app.formats import AppFormats, InputFormat
from harness.core.app.model import id_of
from harness.core.secrets.masking import Masks
from harness.run.app.endpoint import RecordingEndpoint
from harness.run.app.tables import Table

ID, OTHER = id_of(SAMPLE_RUN, 7), id_of(SAMPLE_RUN, 8)


@pytest.fixture
def variables(monkeypatch):
    """Return a function that gives the program's service these variables."""
    monkeypatch.setattr(requests, "MASKS", masks := Masks())
    return lambda **given: add_secrets(masks, {"services": {"app": {"environment": given}}}, [])


def rows_of(folder, *writes, headers=None, **settings):
    """Send each (method, path, body), and return the rows of the table `endpoint`."""
    with (
        closing(RecordingEndpoint("127.0.0.1:0", "{}", folder / "log", **settings)) as endpoint,
        urllib3.PoolManager() as pool,
    ):
        for method, path, body in writes:
            content = body if isinstance(body, str) else json.dumps(body)
            pool.request(method, endpoint.url + path, body=content, headers=headers)
    table = Table(folder / "table", AppFormats(inputs={"in": InputFormat()}), SAMPLE_RUN)
    table.take_requests(endpoint.log.read_bytes())
    return pq.read_table(folder / "table").to_pylist()


def bodies_of(rows):
    return [json.loads(row["value"]) for row in rows]


def test_a_put_is_left_out_only_if_it_equals_the_last_one(tmp_path):
    writes = [("PUT", f"/invoices/{ID}", {"cents": n}) for n in (500, 500, 1000, 500)]

    assert [body["cents"] for body in bodies_of(rows_of(tmp_path, *writes))] == [500, 1000, 500]


@pytest.mark.parametrize("path", [f"/invoices/{ID}", "/invoices"])
@pytest.mark.parametrize(("headers", "times"), [({"Idempotency-Key": "k7"}, [1]), (None, [1, 2])])
def test_a_post_is_left_out_only_if_it_repeats_an_idempotency_key(tmp_path, path, headers, times):
    writes = [("POST", path, {"cents": 500, "at": n}) for n in (1, 2)]

    assert [body["at"] for body in bodies_of(rows_of(tmp_path, *writes, headers=headers))] == times


def test_a_field_of_the_data_is_not_masked_for_its_name(tmp_path):
    write = ("POST", "/swaps", {"Token": "ETH", "password": "tiger"})

    rows = rows_of(tmp_path, write, data_names={"token"})

    assert bodies_of(rows) == [{"Token": "ETH", "password": "{hidden}"}]


def test_a_put_after_a_delete_is_recorded_and_the_delete_is_no_broken_record(tmp_path):
    put = ("PUT", f"/a/{ID}", {"n": 1})

    first, deletion, second = bodies_of(rows_of(tmp_path, put, ("DELETE", put[1], ""), put))

    assert first == second == {"n": 1}
    assert deletion["(request)"].startswith(f"DELETE /a/{ID}")


def test_ordinary_variables_and_commonplace_values_are_not_masked(tmp_path, variables):
    variables(MAX_POLL_INTERVAL_MS="300000", DEFAULT_PLAN="free", USE_AUTH="true", DB_PW="1234")
    body = {"id": ID, "total": 300000, "plan": "free", "paid": True, "cents": 1234, "token": ID}

    assert bodies_of(rows_of(tmp_path, ("POST", "/totals", body))) == [body]


def test_a_secret_is_masked_although_an_ordinary_variable_has_its_value(tmp_path, variables):
    variables(BEFORE="tiger-lily", API_KEY="tiger-lily", AFTER="tiger-lily", PW="73519046")

    rows = rows_of(tmp_path, ("POST", "/a", {"note": "tiger-lily", "n": 73519046}))

    assert bodies_of(rows) == [{"note": "{hidden:API_KEY}", "n": "{hidden:PW}"}]


def test_a_secret_that_no_variable_has_is_recognised_and_json_stays_json(tmp_path):
    login = {"user": "shop", "password": "a'\"tiger", "url": "http://h/?token=tiger", "n": 1}
    form = "grant_type=client_credentials&client_secret=tiger&scope=all"

    rows = rows_of(tmp_path, ("POST", "/login", login), ("POST", "/token", form))

    assert b"tiger" not in (tmp_path / "log").read_bytes()
    masked, posted = bodies_of(rows)
    assert masked == login | {"password": "{hidden}", "url": "http://h/?token={hidden}"}
    assert posted["(request)"].endswith("client_secret={hidden}&scope=all")


@pytest.mark.parametrize("form", ["{}\n{}\n", "[{},\n {}]"], ids=["lines", "array"])
def test_each_line_or_element_of_a_request_is_a_row_with_its_own_id(tmp_path, form):
    bodies = [{"id": ID, "to": {"n": 1}}, {"id": OTHER, "to": {"n": 2}}]
    write = ("POST", "/_bulk", form.format(*map(json.dumps, bodies)))

    rows = rows_of(tmp_path, write, headers={"X-Note": 'a {"b": 1}'})

    assert bodies_of(rows) == bodies
    assert [row["ids"] for row in rows] == [[ID], [OTHER]]


@pytest.mark.parametrize(
    ("body", "end"), [('{"n": 2}\n{"n": {"n": 3}', b'{"n": {"n": 3}'), ("ERROR", b" ERROR")]
)
def test_a_broken_body_is_a_row_that_is_not_json(tmp_path, body, end):
    *_, last = rows_of(tmp_path, ("POST", "/a", {"n": 1}), ("POST", "/a", body))

    assert last["value"].endswith(end)
    with pytest.raises(json.JSONDecodeError):
        json.loads(last["value"])

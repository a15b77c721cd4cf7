"""The HTTP feed against the recording endpoint, on loopback."""

import gzip
import sys
import threading
from contextlib import closing
from types import SimpleNamespace

import pytest
import urllib3

from faults import endpoint_error
from faults.endpoint_error import EndpointError
from harness.app_records.finder import IdFinder
from harness.app_records.render import Renderer
from harness.app_records.templates import SAMPLE_RUN
from harness.core.app.dependencies import RELAY_GREETING
from harness.core.app.formats import AppFormats, InputFormat
from harness.core.app.model import APP, ENDPOINT, FEED, AppSpec, id_of, values_of_ids
from harness.core.cluster import Lease
from harness.core.errors import ClusterBroken
from harness.core.op import OpType
from harness.core.secrets.masking import MASKS
from harness.core.wait import wait_until
from harness.history.format import SEND_TYPES
from harness.provision.routes import Relay, free_ports
from harness.run.app import readiness
from harness.run.app.endpoint import RecordingEndpoint
from harness.run.app.ledger import Ledger
from tests.unit.workloads.test_app_clients import CLIENT, rows
from workloads.clients.app_http_feeder import HttpFeeder, HttpFeederSettings
from workloads.clients.control import Control


@pytest.fixture
def endpoint(tmp_path):
    """As in a run without queries."""
    log = tmp_path / "requests"
    with closing(RecordingEndpoint("127.0.0.1:0", "{}", log, compares_bodies=False)) as started:
        yield started


@pytest.fixture
def masks(monkeypatch):
    monkeypatch.setattr(MASKS, "_names", {})
    monkeypatch.setattr(MASKS, "_compiled", None)
    return MASKS


def recorded(endpoint):
    assert endpoint.problems() == []
    return endpoint.log.read_text().splitlines()


def call(endpoint, request, key=None):
    """Send "METHOD PATH [BODY]", in which {0} and {1} are ids, and return the status."""
    method, path, *body = request.format(id_of(SAMPLE_RUN, 0), id_of(SAMPLE_RUN, 1)).split(" ", 2)
    headers = {"idempotency-key": key} if key else {}
    with urllib3.PoolManager() as pool:
        return pool.request(method, endpoint.url + path, body="".join(body), headers=headers).status


@pytest.mark.parametrize(
    ("mode", "is_relayed"),
    [("accept", False), ("accept", True), ("error", False), ("timeout", False), ("timeout", True)],
)
def test_only_accepted_requests_are_acknowledged_and_recorded(
    request, tmp_path, endpoint, mode, is_relayed
):
    """The first instance is down, so the input goes to the second."""
    ports = [*free_ports(1), int(endpoint.url.rpartition(":")[2])]
    if is_relayed:
        request.addfinalizer((relay := Relay([sys.executable])).close)
        ports = [relay.forward(0, ("127.0.0.1", port), RELAY_GREETING) for port in ports]
    settings = HttpFeederSettings(
        **CLIENT,
        process=0,
        history=str(tmp_path / "feeder"),
        topic=FEED,
        partitions=1,
        record_size_bytes=100,
        app_formats={"inputs": {FEED: {}}},
        url=endpoint.url,
        urls=[f"http://127.0.0.1:{port}" for port in ports],
        is_relayed=is_relayed,
    )
    endpoint.switch(mode, 600)

    (feeder := HttpFeeder(settings)).send(1)
    wait_until(lambda: (s := endpoint.state()).accepted + s.refused, timeout_s=60, what="a request")
    endpoint.switch("accept", 0)
    feeder.finish(Control())

    (send,) = rows(settings.history, b"send")
    assert SEND_TYPES[send["type"]] == (OpType.OK if mode == "accept" else OpType.INFO)
    assert endpoint.problems() == []
    assert values_of_ids(endpoint.log.read_bytes()) == ([0] if mode == "accept" else [])


def test_a_chunked_and_compressed_request_is_one_line_without_its_secrets(endpoint):
    headers = {"Content-Encoding": "gzip", "Authorization": "hunter2", "Idempotency-Key": "k7"}
    with urllib3.PoolManager() as pool:
        pool.request(
            "PUT",
            f"{endpoint.url}/a?token=hunter2&n=1",
            body=iter([gzip.compress(b"x\ny")]),
            headers=headers,
        )

    (line,) = recorded(endpoint)
    assert line.startswith("PUT /a n=1 ")
    assert line.endswith(" Idempotency-Key=k7 x y")
    assert "hunter2" not in line


def test_the_endpoint_heals_itself_when_the_lease_ends(endpoint):
    endpoint.switch("error", 0.2)

    assert wait_until(lambda: endpoint.state().mode == "accept", timeout_s=60, what="the heal")


def test_a_port_in_use_is_named(tmp_path, endpoint):
    with pytest.raises(ClusterBroken, match="cannot listen on port"):
        RecordingEndpoint(endpoint.url.removeprefix("http://"), "{}", tmp_path / "second")


def test_a_fault_that_refuses_no_request_is_not_confirmed(endpoint, monkeypatch):
    monkeypatch.setattr(endpoint_error, "_REQUEST_S", 0)
    app = SimpleNamespace(endpoint=endpoint, stop=threading.Event())
    cluster = SimpleNamespace(
        fault_state={APP: app}, lease=Lease(fault_id="1", hold_s=1, limit_s=60)
    )

    assert not EndpointError().inject(cluster, ()).observed


@pytest.mark.parametrize("status", [401, 429, 599])
def test_an_error_has_the_chosen_status(endpoint, status):
    endpoint.switch("error", 600, status)

    assert call(endpoint, "POST /orders/{0}") == status
    assert recorded(endpoint) == []


@pytest.mark.parametrize("method", ["GET", "HEAD", "OPTIONS"])
def test_a_read_is_served_and_refused_but_never_recorded(endpoint, method):
    assert call(endpoint, f"{method} /stock/{{0}}") == 200
    endpoint.switch("error", 600)
    assert call(endpoint, f"{method} /stock/{{0}}") == 503

    assert endpoint.state().refused == 1
    assert recorded(endpoint) == []


@pytest.mark.parametrize(
    ("first", "second", "keys", "records"),
    [
        ("PUT /a/{0} at 1", "PUT /a/{0} at 2", "  ", 1),
        ("PUT /a {0}", "PUT /a {0}", "xy", 1),
        ("DELETE /a/{0}", "DELETE /a/{0}", "  ", 1),
        ("POST /a {0} {1}", "POST /a {1} {0}", "xx", 1),
        ("PATCH /a {0}", "PATCH /a {0}", "xx", 1),
        ("PUT /a {0}", "PUT /b {0}", "xx", 2),
        ("PUT /a?n=1 {0}", "PUT /a?n=2 {0}", "  ", 2),
        ("PUT /a {0}", "PUT /a {1}", "  ", 2),
        ("PUT /a/{0}", "DELETE /a/{0}", "  ", 2),
        ("POST /a {0}", "POST /a {0}", "  ", 2),
        ("PATCH /a {0}", "PATCH /a {0}", "  ", 2),
        ("POST /a {0}", "POST /a {0}", "xy", 2),
        ("POST /a {0}", "POST /a {1}", "xx", 2),
    ],
)
def test_only_the_repeat_of_an_idempotent_write_is_left_out(endpoint, first, second, keys, records):
    for request, key in zip((first, second), keys, strict=True):
        assert call(endpoint, request, key.strip()) == 200

    assert len(recorded(endpoint)) == records


def test_a_refused_write_does_not_hide_its_retry(endpoint):
    endpoint.switch("error", 600)
    call(endpoint, "PUT /a/{0}")
    endpoint.switch("accept", 0)
    call(endpoint, "PUT /a/{0}")

    assert len(recorded(endpoint)) == 1


def test_known_secrets_are_masked_in_the_path_and_the_body(endpoint, masks):
    masks.add_environment({"BOT_TOKEN": "123456:tiger", "CLIENT_SECRET": "a tiger/b"})

    call(endpoint, 'POST /bot123456:tiger/send s=a+tiger%2Fb "a tiger\\/b" {0}')

    (line,) = recorded(endpoint)
    assert "tiger" not in line
    assert line.endswith(f'"{{hidden:CLIENT_SECRET}}" {id_of(SAMPLE_RUN, 0)}')


@pytest.mark.parametrize("form", ["{id}", "{uuid}", "{number}"])
def test_a_secret_that_overlaps_an_id_does_not_destroy_it(tmp_path, masks, form):
    formats = AppFormats(inputs={FEED: InputFormat(record=form)})
    finder, text = (
        IdFinder(formats, SAMPLE_RUN),
        Renderer(formats, FEED, SAMPLE_RUN)(7).text.decode(),
    )
    masks.add("PIN", text[:8])

    with closing(
        RecordingEndpoint("127.0.0.1:0", "{}", tmp_path / "log", None, finder)
    ) as endpoint:
        call(endpoint, f"PUT /a/{text}")
        call(endpoint, f"PUT /a/{text}")
        (line,) = recorded(endpoint)

    assert "/a/{hidden:PIN}" in line
    assert finder.in_text(line.encode()) == [7]


@pytest.mark.parametrize("output", [ENDPOINT, "out"])
def test_the_error_for_a_silent_endpoint_says_that_reads_do_not_count(output):
    spec = AppSpec(input=FEED, outputs=(output,), partitions=1)

    lines = readiness.observations(spec, Ledger(spec), None, (), {})

    assert ("serves GET" in " ".join(lines)) == (output == ENDPOINT)

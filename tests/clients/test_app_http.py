"""The HTTP feed against the recording endpoint, on loopback."""

import gzip
import threading
from contextlib import closing
from types import SimpleNamespace

import pytest
import urllib3

from faults import endpoint_error
from faults.endpoint_error import EndpointError
from harness.cluster.topology import free_ports
from harness.core.app import APP, FEED, values_of_ids
from harness.core.cluster import Lease
from harness.core.errors import ClusterBroken
from harness.core.op import OpType
from harness.core.wait import wait_until
from harness.history.format import SEND_TYPES
from harness.run.app.endpoint import RecordingEndpoint
from tests.unit.workloads.test_app_clients import CLIENT, rows
from workloads.clients.app_http_feeder import HttpFeeder, HttpFeederSettings
from workloads.clients.control import Control


@pytest.fixture
def endpoint(tmp_path):
    with closing(RecordingEndpoint("127.0.0.1:0", "{}", tmp_path / "requests")) as started:
        yield started


@pytest.mark.parametrize("mode", ["accept", "error", "timeout"])
def test_only_accepted_requests_are_acknowledged_and_recorded(tmp_path, endpoint, mode):
    closed = f"http://127.0.0.1:{free_ports(1)[0]}"
    settings = HttpFeederSettings(
        **CLIENT, process=0, history=str(tmp_path / "feeder"), topic=FEED, partitions=1,
        record_size_bytes=100, app_formats={"inputs": {FEED: {}}}, url=endpoint.url,
        urls=[closed, endpoint.url],
    )  # fmt: skip
    endpoint.switch(mode, 600)

    (feeder := HttpFeeder(settings)).send(1)
    wait_until(lambda: (s := endpoint.state()).accepted + s.refused, timeout_s=60, what="a request")
    endpoint.switch("accept", 0)
    feeder.finish(Control())

    (send,) = rows(settings.history, b"send")
    assert SEND_TYPES[send["type"]] == (OpType.OK if mode == "accept" else OpType.INFO)
    assert values_of_ids(endpoint.log.read_bytes()) == ([0] if mode == "accept" else [])
    assert endpoint.problems() == []


def test_a_chunked_and_compressed_request_is_one_line_without_its_secrets(endpoint):
    headers = {"Content-Encoding": "gzip", "Authorization": "hunter2", "Idempotency-Key": "k7"}
    with urllib3.PoolManager() as pool:
        pool.request(
            "PUT",
            f"{endpoint.url}/a?token=hunter2&n=1",
            body=iter([gzip.compress(b"x\ny")]),
            headers=headers,
        )

    (line,) = endpoint.log.read_text().splitlines()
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

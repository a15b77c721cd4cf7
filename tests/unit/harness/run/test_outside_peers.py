"""A program may not write to another Kafka or to an outside schema registry."""

import json
import os
import socket
import socketserver
import threading
from base64 import b64encode
from contextlib import closing, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest
from confluent_kafka import Producer

from harness.core.errors import UsageError
from harness.run.app.connections import peers_of
from harness.run.app.outside_peers import OutsidePeers, is_kafka
from harness.run.app.registry_proxy import RegistryProxy
from workloads.app import App


@pytest.fixture(scope="module")
def kafka():
    """The address of a broker of librdkafka's mock cluster, at a port that tells nothing."""
    owner = Producer({"test.mock.num.brokers": 1, "log_level": 0})
    (broker,) = owner.list_topics(timeout=10).brokers.values()
    yield "localhost", broker.port
    del owner


@contextmanager
def serving(server):
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    with server:
        yield "localhost", server.server_address[1]
        server.shutdown()


class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        self.request.sendall(self.request.recv(1000))


class Registry(BaseHTTPRequestHandler):
    """It has one subject, and keeps the requests."""

    def respond(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.seen.append((self.command, self.path, self.headers.get("Authorization")))
        self.send_response(404 if "unknown" in self.path else 200)
        self.end_headers()
        self.wfile.write(b'{"id": 7}')

    do_GET = do_POST = do_PUT = do_DELETE = respond

    def log_message(self, *_):
        pass


@pytest.fixture
def registry():
    server = ThreadingHTTPServer(("127.0.0.1", 0), Registry)
    server.seen, server.handle_error = [], lambda *_: None
    with serving(server):
        yield server


def watch(*peers, brokers=(), **named):
    return OutsidePeers(peers=lambda: peers, brokers=lambda: brokers, **named)


def test_another_kafka_at_any_port_stops_a_program_that_also_uses_the_runs(kafka):
    own = ("localhost", 9092)

    with pytest.raises(UsageError, match=f"another Kafka.*--app-may-reach localhost:{kafka[1]}"):
        watch(own, kafka, brokers=[("127.0.0.1", 9092)]).check()


def test_a_kafka_that_is_the_runs_or_is_named_does_not_stop_it(kafka):
    for named in ({"brokers": [kafka]}, {"permitted": [("127.0.0.1", kafka[1])]}):
        watch(kafka, **named).check()
    with pytest.raises(UsageError):
        watch(kafka, permitted=[("127.0.0.1", 1)]).check()


def test_other_servers_are_no_kafka(registry):
    with serving(socketserver.ThreadingTCPServer(("127.0.0.1", 0), Echo)) as echo:
        assert not is_kafka(echo)
    assert not is_kafka(registry.server_address)


def test_a_direct_connection_to_an_outside_registry_stops_it(registry):
    peer = "localhost", registry.server_port

    watch(peer).check()
    with pytest.raises(UsageError, match="SCHEMA_REGISTRY_URL"):
        watch(peer, registry=registry.server_address).check()


def test_the_peers_of_a_process_leave_out_its_own_servers_and_their_clients():
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        with socket.create_connection(("127.0.0.1", port)) as client, server.accept()[0]:
            both = {("localhost", port), ("localhost", client.getsockname()[1])}
            assert not both & peers_of([os.getpid()])
            server.close()
            assert ("localhost", port) in peers_of([os.getpid()])


@pytest.mark.parametrize("text", ["kafka", "kafka:", ":9092", "kafka:99999", "http://kafka:9092"])
def test_a_permitted_address_needs_a_host_and_a_port(text):
    with pytest.raises(UsageError, match="HOST:PORT"):
        App(app="x", app_input="a", app_output="b", app_may_reach=text)


@pytest.mark.parametrize(
    ("method", "path", "status", "forwarded"),
    [
        ("GET", "/schemas/ids/7?subject=a", 200, "/schemas/ids/7?subject=a"),
        ("GET", "/subjects/unknown/versions", 404, "/subjects/unknown/versions"),
        ("POST", "/subjects/a-value", 200, "/subjects/a-value"),
        ("POST", "/subjects/a/versions?normalize=true", 200, "/subjects/a?normalize=true"),
        ("POST", "/subjects/unknown/versions", 403, "/subjects/unknown"),
        ("POST", "/subjects/a/versions/", 403, None),
        ("POST", "/compatibility/subjects/../../subjects/a/versions", 403, None),
        ("POST", "/exporters", 403, None),
        ("PUT", "/config/a-value", 403, None),
        ("DELETE", "/subjects/a-value", 403, None),
    ],
)
def test_the_proxy_of_a_registry_passes_on_only_what_reads(
    registry, method, path, status, forwarded
):
    url = f"http://user:example@127.0.0.1:{registry.server_port}/api/"
    with closing(RegistryProxy(url)) as proxy:
        body = None if method == "GET" else b"{}"
        request = Request(proxy.url + path, body, {"Authorization": "own"}, method=method)  # noqa: S310
        try:
            response = urlopen(request)  # noqa: S310
        except HTTPError as error:
            response = error
        with response:
            document = json.load(response)

    assert response.status == status
    assert registry.seen == ([(method, f"/api{forwarded}", "own")] if forwarded else [])
    assert ("--app-register-schemas" in document.get("message", "")) == (status == 403)


def test_a_request_without_a_login_gets_that_of_the_registrys_url(registry):
    with closing(RegistryProxy(f"http://user:a%40b@127.0.0.1:{registry.server_port}")) as proxy:
        urlopen(f"{proxy.url}/subjects").close()  # noqa: S310

    assert registry.seen == [("GET", "/subjects", f"Basic {b64encode(b'user:a@b').decode()}")]

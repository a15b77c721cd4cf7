"""A program may not write to an outside schema registry."""

import json
import threading
from base64 import b64encode
from contextlib import closing, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest

from harness.core.errors import UsageError
from harness.run.app.registry_proxy import RegistryProxy
from workloads.app import App


@contextmanager
def serving(server):
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    with server:
        yield "localhost", server.server_address[1]
        server.shutdown()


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

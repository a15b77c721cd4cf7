"""A proxy on loopback through which a program can read an outside schema registry."""

import json
import re
import threading
from base64 import b64encode
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.error import HTTPError
from urllib.parse import unquote, urlsplit
from urllib.request import Request, urlopen

from harness.core.secrets.commands import with_passwords

_REQUEST_S = 30.0
_PASSED_HEADERS = re.compile(r"(?i)authorization|accept|content-type|confluent-.*|target-sr-.*")
_READING_POST = re.compile(r"(?:/contexts/[^/]+)?/(?:subjects/[^/]+|compatibility/subjects/.+)")
_REGISTRATION = re.compile(r"((?:/contexts/[^/]+)?/subjects/[^/]+)/versions")
_REFUSAL = {
    "error_code": 40301,
    "message": "kafka-chaos lets the program only read this schema registry. Register the schema "
    "before the run, or give --app-register-schemas.",
}


class RegistryProxy(ThreadingHTTPServer):
    """Serves at `url` until `close`. A request without a login gets that of the registry's URL."""

    request_queue_size = 128

    def __init__(self, registry_url: str) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        parts = urlsplit(with_passwords(registry_url).rstrip("/"))
        login, _, host = parts.netloc.rpartition("@")
        self.registry_url = parts._replace(netloc=host).geturl()
        basic = b64encode(unquote(login).encode()).decode()
        self.login = {"Authorization": f"Basic {basic}"} if login else {}
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, name="registry proxy", daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()

    def handle_error(self, *_: object) -> None:
        """A program that is killed drops its connections."""


class _Handler(BaseHTTPRequestHandler):
    server: RegistryProxy

    def _respond(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        path, mark, query = self.path.partition("?")
        # Serializers register a schema by default. For one that exists, that is a lookup.
        is_post = self.command == "POST" and ".." not in path
        registration = _REGISTRATION.fullmatch(path) if is_post else None
        path = registration[1] if registration else path
        status, content = int(HTTPStatus.FORBIDDEN), json.dumps(_REFUSAL).encode()
        if self.command == "GET" or (is_post and _READING_POST.fullmatch(path)):
            response = self._forward(path + mark + query, body)
            if not (registration and response[0] == HTTPStatus.NOT_FOUND):
                status, content = response
        self.send_response(status)
        self.send_header("Content-Type", "application/vnd.schemaregistry.v1+json")
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = _respond

    def _forward(self, target: str, body: bytes) -> tuple[int, bytes]:
        given = self.headers.items()
        headers = self.server.login | {n.title(): v for n, v in given if _PASSED_HEADERS.match(n)}
        url = f"{self.server.registry_url}/{target.lstrip('/')}"
        request = Request(url, body or None, method=self.command)  # noqa: S310
        # A redirect may lead to another host, which must not get the login.
        for name, value in headers.items():
            request.add_unredirected_header(name, value)
        try:
            with urlopen(request, timeout=_REQUEST_S) as response:  # noqa: S310 (HTTP, as checked)
                return response.status, response.read()
        except HTTPError as error:
            return error.code, error.read()
        except OSError as error:
            problem = {"error_code": 50301, "message": str(error)}
            return HTTPStatus.SERVICE_UNAVAILABLE, json.dumps(problem).encode()

    def log_message(self, *_: object) -> None:
        """Log nothing."""

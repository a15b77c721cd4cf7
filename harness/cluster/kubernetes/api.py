"""Requests to the Kubernetes API server. The official client reads the kubeconfig and logs in."""

import json
import re
import ssl
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any
from urllib.parse import urlencode, urlsplit
from urllib.request import getproxies, proxy_bypass

import urllib3

from harness.core.deployment.pods import IN_CLUSTER
from harness.core.errors import ClusterBroken, EnvironmentBroken, UsageError

Object = dict[str, Any]
"""A Kubernetes object, as JSON."""

NOT_FOUND, CONFLICT, FORBIDDEN, TOO_MANY_REQUESTS = 404, 409, 403, 429
TIMEOUT_S = 20.0
_CONNECTIONS = 32
_POD_DOWN = re.compile(
    r"(?i)\b(?:pods?|container|sandbox)\b.*(?:not found|not exist|not running|not ready"
    r"|host assigned|CONTAINER_\w+ state)|rpc error: code = (?:NotFound|Unknown)"
)
"""The messages of the API server, the kubelet and its container runtime."""
_GROUPS = {
    "statefulsets": "apis/apps/v1",
    "jobs": "apis/batch/v1",
    "leases": "apis/coordination.k8s.io/v1",
    "selfsubjectaccessreviews": "apis/authorization.k8s.io/v1",
}


class ApiError(ClusterBroken):
    """A request failed. `status` is 0 without a response."""

    def __init__(self, message: str, status: int = 0) -> None:
        super().__init__(message)
        self.status = status

    @property
    def is_pod_down(self) -> bool:
        """Whether `exec` or a port forward failed for that reason.

        The status does not show it: an API server that cannot reach a kubelet returns 500 too.
        """
        return self.status in (400, NOT_FOUND, 500) and _POD_DOWN.search(str(self)) is not None


def path_of(kind: str, namespace: str | None = None, *names: str) -> str:
    """Return the path of a collection, an object or a subresource."""
    scope = ("namespaces", namespace) if namespace else ()
    return "/".join(("", _GROUPS.get(kind, "api/v1"), *scope, kind, *names))


class Api:
    """The API server of one context of the kubeconfig. Thread-safe. Methods raise ApiError."""

    def __init__(self, context: str) -> None:
        self._login = _login(context)
        self.server: str = self._login.host.rstrip("/")
        self._tls = _tls_context(self._login) if self.server.startswith("https") else None
        url = urlsplit(self.server)
        self._proxy = None
        if not proxy_bypass(url.hostname or "") and context != IN_CLUSTER:
            self._proxy = self._login.proxy or getproxies().get(url.scheme)
        options: dict[str, Any] = {"maxsize": _CONNECTIONS, "retries": False}
        if self._tls:
            options |= {"ssl_context": self._tls, "server_hostname": self._login.tls_server_name}
            options["cert_reqs"] = self._tls.verify_mode
        self._pool = (
            urllib3.ProxyManager(self._proxy, **options)
            if self._proxy
            else urllib3.PoolManager(**options)
        )

    def get(self, path: str) -> Object | None:
        """Return an object, or None if it does not exist."""
        try:
            return self.send("GET", path)
        except ApiError as error:
            if error.status == NOT_FOUND:
                return None
            raise

    def items(self, path: str, selector: str) -> list[Object]:
        return list(self.listing(path, selector)["items"])

    def listing(self, path: str, selector: str) -> Object:
        return self.send("GET", f"{path}?{urlencode({'labelSelector': selector})}")

    def delete(self, path: str, *, uid: str | None = None) -> None:
        """Delete an object and its dependents, unless it is gone or no longer has that `uid`."""
        body = {"propagationPolicy": "Background", "preconditions": {"uid": uid}}
        try:
            self.send("DELETE", path, body)
        except ApiError as error:
            if error.status not in (NOT_FOUND, CONFLICT):
                raise

    def create(self, path: str, body: Object) -> str:
        """Create an object, and return the server's warnings about it."""
        try:
            return self._open("POST", path, body).headers.get("Warning", "")
        except urllib3.exceptions.HTTPError as error:
            raise self._unreachable(error) from error

    def annotate(self, path: str, name: str, value: str | None) -> None:
        """Set an annotation, or with None remove it."""
        self.send("PATCH", path, {"metadata": {"annotations": {name: value}}})

    def send(self, method: str, path: str, body: Mapping[str, Any] | None = None) -> Object:
        # A pooled connection may have been closed, and only a read is safe to repeat.
        for _ in range(2 * (method == "GET")):
            with suppress(urllib3.exceptions.HTTPError):
                return dict(self._open(method, path, body).json())
        try:
            return dict(self._open(method, path, body).json())
        except urllib3.exceptions.HTTPError as error:
            raise self._unreachable(error) from error

    def follow(self, path: str, **query: str) -> "Lines":
        """Open a watch or a log."""
        try:
            return Lines(self._open("GET", f"{path}?{urlencode(query)}", None, is_stream=True))
        except urllib3.exceptions.HTTPError as error:
            raise self._unreachable(error) from error

    def websocket(self, path: str, query: Sequence[tuple[str, str]]) -> dict[str, Any]:
        """Return the arguments with which `websockets` connects to `exec` or `portforward`."""
        name = self._login.tls_server_name
        return {
            "uri": f"ws{self.server.removeprefix('http')}{path}?{urlencode(query)}",
            "ssl": self._tls,
            "proxy": self._proxy,
            "additional_headers": self._headers(),
            "subprotocols": ["v4.channel.k8s.io"],
            "compression": None,
            "max_size": None,
            "open_timeout": TIMEOUT_S,
            # Pings keep a load balancer from closing it. A pong may wait behind unread data.
            "ping_timeout": None,
            "close_timeout": 1,
            **({"server_hostname": name} if name else {}),
        }

    def close(self) -> None:
        self._pool.clear()

    def _headers(self) -> dict[str, str]:
        return {each["key"]: each["value"] for each in self._login.auth_settings().values()}

    def _open(
        self, method: str, path: str, body: Mapping[str, Any] | None, *, is_stream: bool = False
    ) -> urllib3.BaseHTTPResponse:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        response = self._pool.request(
            method, self.server + path, body=body and json.dumps(body),
            headers=self._headers() | {"Content-Type": kind}, preload_content=not is_stream,
            timeout=urllib3.Timeout(connect=TIMEOUT_S, read=None if is_stream else TIMEOUT_S),
        )  # fmt: skip
        if response.status >= 300:
            raise refusal(response.status, response.data)
        return response

    def _unreachable(self, error: Exception) -> ApiError:
        return ApiError(f"The Kubernetes API at {self.server} does not respond: {error}")


class Lines:
    """A streamed response. Iteration raises ApiError if the connection breaks."""

    def __init__(self, response: urllib3.BaseHTTPResponse) -> None:
        self._response = response

    def __iter__(self) -> Iterator[bytes]:
        rest = b""
        try:
            for part in self._response.stream():
                *lines, rest = (rest + part).split(b"\n")
                yield from lines
        except (urllib3.exceptions.HTTPError, OSError) as error:
            raise ApiError(f"A stream from the Kubernetes API broke: {error}") from error
        finally:
            self._response.close()
        yield from filter(None, [rest])

    def interrupt(self) -> None:
        """End the iteration in another thread."""
        with suppress(OSError, ValueError, RuntimeError):
            self._response.shutdown()


def refusal(status: int, body: bytes) -> ApiError:
    """Return the error for a response of the API server."""
    message = body.decode(errors="replace").strip()
    with suppress(ValueError, KeyError, TypeError):
        message = json.loads(message)["message"]
    hint = " `kafka-chaos doctor --kubernetes` names the missing rights." * (status == FORBIDDEN)
    return ApiError(f"Kubernetes responded {status}: {message[:400].rstrip('.')}.{hint}", status)


def _login(context: str) -> Any:  # noqa: ANN401 (the client's Configuration)
    try:
        import websockets  # noqa: F401 (needed later)
        from kubernetes import client, config
    except ImportError as error:
        raise EnvironmentBroken(
            "--kubernetes needs more packages: pip install 'kafka-chaos[kubernetes]'."
        ) from error
    loader: Any = config
    login = client.Configuration()
    try:
        if context == IN_CLUSTER:
            loader.load_incluster_config(client_configuration=login)
        else:
            loader.load_kube_config(
                context=context, client_configuration=login, persist_config=False
            )
    except Exception as error:
        # The client passes on whatever its parsers and login plug-ins raise.
        reason = str(error).strip().partition("\n")[0].rstrip(".")
        raise UsageError(
            f"--context {context} cannot be used ({reason}). `kubectl config get-contexts` lists "
            f"the contexts; in a pod, write --context {IN_CLUSTER}."
        ) from error
    return login


def _tls_context(login: Any) -> ssl.SSLContext:  # noqa: ANN401 (the client's Configuration)
    context = ssl.create_default_context(cafile=login.ssl_ca_cert)
    # Python 3.13 rejects the certificates of older clusters, which kubectl accepts.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    if not login.verify_ssl:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if login.cert_file:
        context.load_cert_chain(login.cert_file, login.key_file)
    return context

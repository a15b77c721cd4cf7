"""Requests to the Kubernetes API server, through the official client.

The client's own `exec` and port forwards have no timeout, no pings and no SOCKS, and do not tell a
cut connection from a closed one. So those use `websockets`, with the client's settings.
"""

import json
import re
import ssl
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any
from urllib.parse import unquote, urlencode

import urllib3

from harness.core.deployment.pods import IN_CLUSTER
from harness.core.errors import ClusterBroken, EnvironmentBroken, UsageError

if TYPE_CHECKING:
    from kubernetes.watch import Watch

Object = dict[str, Any]
"""A Kubernetes object, as JSON."""

NOT_FOUND, CONFLICT, FORBIDDEN, TOO_MANY_REQUESTS = 404, 409, 403, 429
TIMEOUT_S = 20.0
_CONNECTIONS = 32
_RETRIES = urllib3.Retry(total=3, backoff_factor=0.2, allowed_methods={"GET"}, redirect=False)
"""Only a read is safe to repeat after it has been sent."""
_RENEW_S = 30
"""The server ends a watch after this time, so that a longer silence shows a lost connection."""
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
        login = self._login = _login(context)
        from kubernetes.client import ApiClient, rest

        self.server: str = login.host.rstrip("/")
        self._tls = _tls_context(login) if self.server.startswith("https") else None
        login.retries, login.client_go_retries, login.keep_alive = _RETRIES, True, True
        login.connection_pool_maxsize = _CONNECTIONS
        if context == IN_CLUSTER or rest.should_bypass_proxies(self.server, login.no_proxy or ""):
            login.no_proxy = "*"
        self._proxy = None if login.no_proxy == "*" else login.proxy
        proxy = urllib3.util.parse_url(self._proxy or "")
        if proxy.auth and not rest.is_socks_proxy_url(self._proxy):
            login.proxy_headers = urllib3.make_headers(proxy_basic_auth=unquote(proxy.auth))
        with _as_api_error():
            self._client: Any = ApiClient(login)
        if self._tls:
            # Otherwise each connection would load the files into a context that others are using.
            files = dict.fromkeys(("ca_certs", "cert_file", "key_file"))
            options = self._client.rest_client.pool_manager.connection_pool_kw
            options.update(files, ssl_context=self._tls)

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
        with self._open("POST", path, body) as response:
            return response.headers.get("Warning", "")

    def annotate(self, path: str, name: str, value: str | None) -> None:
        """Set an annotation, or with None remove it."""
        self.send("PATCH", path, {"metadata": {"annotations": {name: value}}})

    def send(self, method: str, path: str, body: Mapping[str, Any] | None = None) -> Object:
        with _as_api_error():
            return dict(self._open(method, path, body).json())

    def follow(self, path: str, **query: str) -> "Lines":
        """Open a log."""
        # One that is followed may be silent for any time. TCP's keep-alive covers it.
        read_s = None if query.get("follow") == "true" else TIMEOUT_S
        return Lines(self._open("GET", f"{path}?{urlencode(query)}", None, read_s))

    def pod_events(
        self, watch: "Watch", namespace: str, selector: str, version: str
    ) -> Iterator[tuple[str, Object]]:
        """Yield the type and the pod of each event after a version, for half a minute.

        A bookmark has only a version, which keeps the next watch from being too old.
        """
        from kubernetes.client import CoreV1Api

        with _as_api_error():
            for event in watch.stream(
                CoreV1Api(self._client).list_namespaced_pod,
                namespace,
                label_selector=selector,
                resource_version=version,
                timeout_seconds=_RENEW_S,
                allow_watch_bookmarks=True,
                _request_timeout=(TIMEOUT_S, _RENEW_S + TIMEOUT_S),
            ):
                if event:
                    yield event["type"], event["raw_object"]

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
        self._client.close()

    def _headers(self) -> dict[str, str]:
        return {each["key"]: each["value"] for each in self._login.auth_settings().values()}

    def _open(
        self,
        method: str,
        path: str,
        body: Mapping[str, Any] | None,
        read_s: float | None = TIMEOUT_S,
    ) -> urllib3.BaseHTTPResponse:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        with _as_api_error():
            response: urllib3.BaseHTTPResponse = self._client.call_api(
                method,
                self.server + path,
                self._headers() | {"Content-Type": kind},
                body,
                _request_timeout=(TIMEOUT_S, read_s),
            ).response
            if response.status >= 300:
                raise refusal(response.status, response.data)
        return response


@contextmanager
def _as_api_error() -> Iterator[None]:
    from kubernetes.client import ApiException

    try:
        yield
    except ApiException as error:
        raise refusal(error.status or 0, str(error.body or error.reason).encode()) from error
    except (urllib3.exceptions.HTTPError, OSError) as error:
        raise ApiError(f"The Kubernetes API does not respond: {error}") from error


class Lines:
    """A streamed response. Iteration raises ApiError if the connection breaks."""

    def __init__(self, response: urllib3.BaseHTTPResponse) -> None:
        self._response = response

    def __iter__(self) -> Iterator[bytes]:
        with _as_api_error(), self._response as lines:
            yield from (line.removesuffix(b"\n") for line in lines)

    def interrupt(self) -> None:
        """End the iteration in another thread."""
        with suppress(OSError, ValueError, RuntimeError):
            self._response.shutdown()


def refusal(status: int, body: bytes) -> ApiError:
    """Return the error for a response of the API server."""
    message = body.decode(errors="replace").strip()
    with suppress(ValueError, KeyError, TypeError):
        message = json.loads(message)["message"]
    doctor = "`kafka-chaos doctor --kubernetes NAMESPACE/NAME --context CONTEXT`"
    hint = f" {doctor} names the missing rights." * (status == FORBIDDEN)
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
            _require_credentials(loader.kube_config, context, login)
    except Exception as error:
        # The client passes on whatever its parsers and login plug-ins raise.
        reason = str(error).strip().partition("\n")[0].rstrip(".")
        raise UsageError(
            f"--context {context} cannot be used ({reason}). `kubectl config get-contexts` lists "
            f"the contexts; in a pod, write --context {IN_CLUSTER}."
        ) from error
    return login


def _require_credentials(kube_config: Any, context: str, login: Any) -> None:  # noqa: ANN401 (of the client)
    """The client only logs that a login plug-in has failed, and continues without credentials."""
    config = kube_config.KubeConfigMerger(kube_config.KUBE_CONFIG_DEFAULT_LOCATION).config
    name = config["contexts"].get_with_name(context)["context"].safe_get("user")
    user = name and config["users"].get_with_name(name, safe=True)
    if user and "exec" in user["user"] and not (login.api_key or login.cert_file):
        raise UsageError(f"its login plug-in {user['user']['exec']['command']} gave no credentials")


def _tls_context(login: Any) -> ssl.SSLContext:  # noqa: ANN401 (the client's Configuration)
    context = ssl.create_default_context(cafile=login.ssl_ca_cert)
    # Python 3.13 rejects the certificates of older clusters, which kubectl accepts.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    if not login.verify_ssl:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if login.cert_file:
        context.load_cert_chain(login.cert_file, login.key_file)
    return context

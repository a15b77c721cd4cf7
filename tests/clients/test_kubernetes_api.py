"""The connections to Kubernetes, against a small API server on loopback."""

import asyncio
import gc
import json
import shutil
import socket
import subprocess
import threading
import time
from contextlib import closing, suppress
from dataclasses import replace

import pytest
from aiohttp import web

from harness.cluster.kubernetes import discovery
from harness.cluster.kubernetes.api import Api, ApiError
from harness.cluster.kubernetes.execution import PodContainer
from harness.cluster.kubernetes.node_shell import ContainerDown, NodeShell
from harness.cluster.kubernetes.pod_watch import PodWatch
from harness.cluster.kubernetes.port_forward import forwarding_gateway, require_uncut
from harness.core.errors import ClusterBroken, UsageError
from harness.core.wait import wait_until
from harness.security.access import Access
from tests.unit.fake_kubernetes import Cluster, pod

POD_IS_DOWN = [
    (404, 'pods "main-0" not found'),
    (400, "pod main-0 does not have a host assigned"),
    (404, "pod does not exist"),
    (500, 'container not found ("kafka")'),
    (500, "rpc error: code = Unknown desc = container is in CONTAINER_EXITED state"),
]
API_FAILS = [
    (500, "error dialing backend: No agent available"),
    (500, "error dialing backend: dial tcp 192.0.2.1:10250: i/o timeout"),
    (500, "rpc error: code = Unavailable desc = error reading from server"),
    (404, "404 page not found"),
    (401, "Unauthorized"),
    (429, "Too many requests"),
]


class Server:
    """Responds to every request with `handler`."""

    def __init__(self, kubeconfig):
        self.handler, self.kubeconfig = None, kubeconfig
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever)
        self._thread.start()
        self.address = f"127.0.0.1:{self._await(self._start())}"
        self.configure()

    def configure(self, user=None, **cluster):
        config = {
            "clusters": [{"name": "m", "cluster": {"server": f"http://{self.address}", **cluster}}],
            "users": [{"name": "m", "user": user or {"token": "mock"}}],
            "contexts": [{"name": "mock", "context": {"cluster": "m", "user": "m"}}],
        }
        self.kubeconfig.write_text(json.dumps(config))

    def close(self):
        self._await(self._runner.cleanup())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    def _await(self, work):
        return asyncio.run_coroutine_threadsafe(work, self._loop).result()

    async def _start(self):
        server = web.Server(lambda request: self.handler(request), handler_cancellation=True)
        self._runner = web.ServerRunner(server, shutdown_timeout=0.1)
        await self._runner.setup()
        await web.TCPSite(self._runner, "127.0.0.1", 0).start()
        return self._runner.addresses[0][1]


@pytest.fixture
def server(tmp_path, monkeypatch):
    for name in ("http_proxy", "https_proxy", "all_proxy", "no_proxy"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)
    monkeypatch.setenv("KUBECONFIG", path := str(tmp_path / "config"))
    monkeypatch.setattr("kubernetes.config.kube_config.KUBE_CONFIG_DEFAULT_LOCATION", path)
    with closing(Server(tmp_path / "config")) as started:
        yield started


@pytest.fixture
def api(server):
    with closing(Api("mock")) as opened:
        yield opened


def refusing(status, message):
    async def handler(_):
        return web.json_response({"message": message}, status=status)

    return handler


async def opened(request):
    stream = web.WebSocketResponse(protocols=["v4.channel.k8s.io"])
    await stream.prepare(request)
    return stream


async def cutting(request):
    stream = await opened(request)
    await stream.receive()
    request.transport.abort()
    return stream


async def closing_in_order(request):
    stream = await opened(request)
    await stream.receive()
    await stream.close()
    return stream


def ending_with(message):
    async def handler(request):
        stream = await opened(request)
        await stream.send_bytes(b"\3" + json.dumps({"message": message}).encode())
        await stream.close()
        return stream

    return handler


@pytest.mark.parametrize(
    ("handler", "is_down"),
    [
        *((refusing(*each), True) for each in POD_IS_DOWN),
        *((refusing(*each), False) for each in API_FAILS),
        (cutting, False),
    ],
)
def test_a_container_is_down_only_if_kubernetes_says_so(server, api, handler, is_down):
    server.handler = handler

    shell = NodeShell(PodContainer(api, "kafka", "main-0", "kafka"))
    with closing(shell), pytest.raises(ClusterBroken) as error:
        shell.call("jvm_state")

    assert isinstance(error.value, ContainerDown) == is_down


def is_intact(gateway, exits_ns):
    try:
        require_uncut(gateway, exits_ns)
        gateway.require_intact()
    except ClusterBroken:
        return False
    return True


@pytest.mark.parametrize(
    ("handler", "expected"),
    [
        (refusing(*POD_IS_DOWN[0]), [True, True, True]),
        (closing_in_order, [True, True, True]),
        (refusing(*API_FAILS[0]), [False, False, False]),
        (cutting, [True, False, False]),
    ],
)
def test_a_lost_tunnel_breaks_the_run_unless_its_broker_explains_it(server, handler, expected):
    server.handler = handler
    pods, advertised = {0: ("main-0", 9092)}, {0: ("127.0.0.1", 1)}
    with closing(forwarding_gateway("mock", "kafka", pods, advertised, Access(""))) as gateway:
        with socket.create_connection(gateway.open().addresses()[0], timeout=60) as client:
            client.sendall(b"\0\0\0\x0a\0\x12\0\0\0\0\0\x01\0\0")
            with suppress(ConnectionError):
                assert client.recv(1) == b""
        now_ns = time.monotonic_ns()
        exits_ns = [{0: [now_ns]}, {1: [now_ns]}, {0: [now_ns - 60 * 10**9]}]

        assert [is_intact(gateway, each) for each in exits_ns] == expected


def shell_with(folder):
    """Run the product's functions in bash, with a JVM and only the programs in `folder`."""

    async def handler(request):
        stream, functions = await opened(request), ""
        async for frame in stream:
            text = frame.data[1:].decode()
            functions = functions or text.rpartition(": </dev/null")[0]
            stubs = f"PATH={folder}; jvm_words() {{ printf 'kafka.Kafka\\0file'; }}"
            script = f"{functions}\n{stubs}\n{text}"
            done = subprocess.run(["bash", "-c", script], capture_output=True, check=False)
            await stream.send_bytes(b"\1" + done.stdout)
        return stream

    return handler


def test_an_image_without_a_tool_is_refused_before_anything_begins(server, api, tmp_path):
    found = {"metadata": {"name": "main-0", "namespace": "kafka"}}
    found["spec"] = {"containers": [{"name": "kafka"}]}
    for name in ("cat", "ls", "sh", "sleep"):
        (tmp_path / name).symlink_to(shutil.which(name))

    server.handler = shell_with(tmp_path)
    with pytest.raises(UsageError, match="main-0 lacks stat, tar,"):
        discovery._node_in(api, found)
    server.handler = ending_with('exec: "bash": executable file not found in $PATH')
    with pytest.raises(UsageError, match="main-0 lacks bash,"):
        discovery._node_in(api, found)


def test_only_a_read_is_repeated_after_retry_after(server, api):
    methods = []

    async def throttling(request):
        methods.append(request.method)
        if methods.count(request.method) == 1:
            return web.json_response({}, status=429, headers={"Retry-After": "0"})
        return web.json_response({"kind": "Kafka"})

    server.handler = throttling

    assert api.get("/kafka") == {"kind": "Kafka"}
    with pytest.raises(ApiError, match="429"):
        api.send("POST", "/eviction", {"kind": "Eviction"})
    assert methods == ["GET", "GET", "POST"]


def test_a_patch_can_remove_an_annotation(server, api):
    received = []

    async def handler(request):
        received.append((request.content_type, await request.json()))
        return web.json_response({})

    server.handler = handler

    api.annotate("/pod", "name", None)

    patch = {"metadata": {"annotations": {"name": None}}}
    assert received == [("application/merge-patch+json", patch)]


@pytest.mark.parametrize("failure", ["silence", "gone", "bookmark"])
def test_a_watch_recovers(server, api, tmp_path, monkeypatch, failure):
    monkeypatch.setattr("harness.cluster.kubernetes.api._RENEW_S", 1)
    monkeypatch.setattr("harness.cluster.kubernetes.api.TIMEOUT_S", 1.0)
    first, versions, lists = pod(0, "data"), [], []
    first["metadata"]["resourceVersion"] = "9"

    async def handler(request):
        if "watch" not in request.query:
            lists.append(request)
            version = str(len(lists))
            return web.json_response({"metadata": {"resourceVersion": version}, "items": [first]})
        versions.append(request.query["resourceVersion"])
        await (response := web.StreamResponse()).prepare(request)
        if (failure, len(versions)) == ("bookmark", 1):
            bookmark = {"type": "BOOKMARK", "object": {"metadata": {"resourceVersion": "5"}}}
            await response.write(json.dumps(bookmark).encode() + b"\n")
            return response
        gone = {"type": "ERROR", "object": {"code": 410, "reason": "Expired", "message": "old"}}
        event = {"type": "DELETED", "object": first} if len(versions) == 2 else gone
        if len(versions) == 2 or (failure, len(versions)) == ("gone", 1):
            await response.write(json.dumps(event).encode() + b"\n")
        return await asyncio.Future()

    server.handler = handler

    with closing(PodWatch(replace(Cluster(tmp_path).found, api=api))) as watch:
        wait_until(lambda: watch.deleted_ns("uid-0"), timeout_s=60, what="the deletion")

    assert versions[:2] == ["1", {"silence": "1", "gone": "2", "bookmark": "5"}[failure]]


def test_a_log_is_read_by_lines(server, api):
    async def handler(request):
        await (response := web.StreamResponse()).prepare(request)
        for part in (b"one\ntw", b"o\nthree"):
            await response.write(part)
        return response

    server.handler = handler

    assert list(api.follow("/log")) == [b"one", b"two", b"three"]


async def with_login(request):
    return web.json_response({"login": request.headers.get("Proxy-Authorization")})


def test_a_proxy_gets_the_login_in_its_url(server):
    server.handler = with_login
    server.configure(**{"proxy-url": f"http://name:w%40rd@{server.address}"})

    with closing(Api("mock")) as api:
        assert api.get("/kafka") == {"login": "Basic bmFtZTp3QHJk"}


@pytest.mark.parametrize(("ranges", "is_proxied"), [("127.0.0.0/8", False), ("10.0.0.0/8", True)])
def test_no_proxy_may_have_a_range(server, monkeypatch, ranges, is_proxied):
    server.handler = with_login
    monkeypatch.setenv("HTTP_PROXY", f"http://name:word@{server.address}")
    monkeypatch.setenv("NO_PROXY", ranges)

    with closing(Api("mock")) as api:
        uses = api.get("/kafka")["login"], api.websocket("/exec", [])["proxy"]

    assert list(map(bool, uses)) == [is_proxied] * 2


def test_requests_and_programs_go_through_a_socks_proxy(server):
    port, carried = int(server.address.rpartition(":")[2]), []

    async def pipe(reader, writer):
        with suppress(OSError), closing(writer):
            while data := await reader.read(65536):
                writer.write(data)

    async def socks(reader, writer):
        """It connects to the test's server, whatever is asked."""
        await reader.read(64)
        writer.write(b"\5\0")
        carried.append(await reader.read(64))
        writer.write(b"\5\0\0\1" + bytes(6))
        responses, requests = await asyncio.open_connection("127.0.0.1", port)
        await asyncio.gather(pipe(reader, requests), pipe(responses, writer))

    async def idle():
        proxy.close()
        while any(each.get_coro().__name__ == "socks" for each in asyncio.all_tasks()):
            await asyncio.sleep(0)

    proxy = server._await(asyncio.start_server(socks, "127.0.0.1", 0))
    server.configure(**{"proxy-url": f"socks5://127.0.0.1:{proxy.sockets[0].getsockname()[1]}"})
    with closing(Api("mock")) as api:
        server.handler = with_login
        assert api.get("/kafka") == {"login": None}
        server.handler = ending_with("it has ended")
        with pytest.raises(ClusterBroken, match="it has ended"):
            list(PodContainer(api, "kafka", "main-0", "kafka").stream(["true"]))
    gc.collect()
    server._await(asyncio.wait_for(idle(), 60))

    assert len(carried) == 2


def test_a_login_plug_in_that_fails_is_an_error(server, tmp_path):
    plugin = {"apiVersion": "client.authentication.k8s.io/v1", "command": str(tmp_path / "absent")}
    server.configure(user={"exec": plugin})

    with pytest.raises(UsageError, match="absent gave no credentials"):
        Api("mock")

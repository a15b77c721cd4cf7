"""The connections to Kubernetes, against a small API server on loopback."""

import asyncio
import json
import shutil
import socket
import subprocess
import threading
import time
from contextlib import closing, suppress

import pytest
from aiohttp import web

from harness.cluster.kubernetes import discovery
from harness.cluster.kubernetes.api import Api
from harness.cluster.kubernetes.execution import PodContainer
from harness.cluster.kubernetes.gateway import BrokerPort, Gateway
from harness.cluster.kubernetes.node_shell import ContainerDown, NodeShell
from harness.core.errors import ClusterBroken, UsageError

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
        gateway.require_intact(exits_ns)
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
    port = BrokerPort(node_id=0, pod="main-0", port=9092, host="main-0")
    with closing(Gateway("mock", "kafka", [port], {})) as gateway:
        with socket.create_connection(gateway.addresses[0], timeout=60) as client:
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
    pod = {"metadata": {"name": "main-0", "namespace": "kafka"}}
    pod["spec"] = {"containers": [{"name": "kafka"}]}
    for name in ("cat", "ls", "sh", "sleep"):
        (tmp_path / name).symlink_to(shutil.which(name))

    server.handler = shell_with(tmp_path)
    with pytest.raises(UsageError, match="main-0 lacks stat, tar,"):
        discovery._node_in(api, pod)
    server.handler = ending_with('exec: "bash": executable file not found in $PATH')
    with pytest.raises(UsageError, match="main-0 lacks bash,"):
        discovery._node_in(api, pod)

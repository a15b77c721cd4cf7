"""What a Compose project checks before and after it starts containers."""

import socket
from types import SimpleNamespace

import pytest
import yaml

from harness.cluster.docker import containers, launch
from harness.cluster.docker.containers import ComposeProject, PortInUse
from harness.cluster.docker.topology import Topology
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken


def project_of(service, tmp_path, monkeypatch, container=None):
    engine = SimpleNamespace(containers=SimpleNamespace(get=lambda _: container))
    monkeypatch.setattr(containers, "connect", lambda: engine)
    text = yaml.safe_dump({"services": {"kafka": service}})
    topology = Topology(project="kc", compose=text, nodes=(), agent="kc-agent")
    return ComposeProject(topology, tmp_path / "compose.yaml", labels={}, copies=None, limit_s=1)


@pytest.mark.parametrize("is_short", [True, False])
def test_a_port_that_a_local_server_has_is_refused_whatever_the_engine(
    tmp_path, monkeypatch, is_short
):
    with socket.create_server(("127.0.0.1", 0)) as real_broker:
        port = real_broker.getsockname()[1]
        entry = f"127.0.0.1:{port}:9092" if is_short else {"published": str(port), "target": 9092}

        with pytest.raises(PortInUse, match=f"host port {port} "):
            project_of({"ports": [entry]}, tmp_path, monkeypatch).start()


@pytest.mark.parametrize(
    ("state", "cause"), [({}, "exited with 127"), ({"OOMKilled": True}, "ran out of memory")]
)
def test_a_dead_container_is_named_with_its_last_lines(tmp_path, monkeypatch, state, cause):
    attrs = {"State": {"ExitCode": 127, **state}}
    dead = SimpleNamespace(status="exited", attrs=attrs, logs=lambda **_: b"no bash\n")

    with pytest.raises(ClusterBroken, match=f"kc-agent {cause}; its last lines:\nno bash"):
        project_of({}, tmp_path, monkeypatch, dead).require_running()


@pytest.mark.parametrize(("compose", "count"), [(None, 3), ("mine.yaml", 1)])
def test_only_the_runs_own_ports_are_chosen_again(tmp_path, monkeypatch, compose, count):
    attempts = []

    def collide(*arguments):
        attempts.append(arguments)
        raise PortInUse("in use")

    monkeypatch.setattr(launch, "_launch", collide)

    with pytest.raises(PortInUse):
        launch.launch(ClusterSpec(compose=compose), run="r", folder=tmp_path, say=print)
    assert len(attempts) == count

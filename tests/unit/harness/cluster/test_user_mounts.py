"""No service of a user's Compose file keeps access to the user's storage.

The files go through the real `docker compose config`, which starts nothing.
"""

import shutil
import socket

import pytest
import yaml

from harness.cluster.docker.compose_files.adapt import adapt_compose_file
from harness.cluster.docker.compose_files.mounts import Copy, UserStorage
from harness.cluster.docker.compose_files.read import read_compose_file
from harness.core.errors import UsageError

pytestmark = pytest.mark.skipif(not shutil.which("docker"), reason="needs docker compose")

LABELS = {"kafka-chaos.run": "r"}
SUPERVISOR = "kafka-chaos-supervisor"
BROKER = {"image": "mine", "ports": ["21091:9092"]}


def read(folder, broker, services=None, *, included=(), **top_level):
    document = {"services": {"kafka-1": BROKER | broker, **(services or {})}, **top_level}
    (folder / "compose.yaml").write_text(yaml.safe_dump(document))
    names = [*(services or {}), *included]
    return read_compose_file(folder / "compose.yaml", extra_services=names)


def isolated(file):
    """Return the rewritten document, the sources that were copied, and the printed lines."""
    copied, lines = [], []

    def make_copies(sources):
        copied.extend(sources)
        return {
            source: Copy(
                volume=f"copy-{number}",
                root=f"/run-volumes/{number}",
                host_path=f"/run-volumes/{number}/file" if source.name.endswith(".jks") else None,
            )
            for number, source in enumerate(sources)
        }

    topology = adapt_compose_file(
        file,
        {"kafka-1": {}},
        labels=LABELS,
        agent_image="agent",
        make_copies=make_copies,
        say=lines.append,
    )
    return yaml.safe_load(topology.compose), copied, lines[1:]


def test_every_host_path_and_external_volume_of_every_service_is_replaced(tmp_path):
    base = {"image": "ui", "volumes": ["./extended:/x", "./bitnami:/shared:ro"]}
    (tmp_path / "base.yaml").write_text(yaml.safe_dump({"services": {"base": base}}))
    included = {"image": "db", "volumes": ["./included:/x:z"]}
    (tmp_path / "more.yaml").write_text(yaml.safe_dump({"services": {"db": included}}))
    bound = {"type": "none", "o": "rw,bind", "device": str(tmp_path / "device")}
    file = read(
        tmp_path,
        {
            "environment": {"KAFKA_METADATA_LOG_DIR": "/meta"},
            "volumes": [
                "./bitnami:/bitnami/kafka/data",
                "./wurstmeister:/kafka",
                "./default:/tmp/kafka-logs",
                {"type": "bind", "source": "./long$$", "target": "/meta"},
                "./key.jks:/key.jks:ro",
                "bound:/bound",
                "outside:/outside",
            ],
        },
        {"ui": {"extends": {"file": "base.yaml", "service": "base"}, "volumes_from": ["kafka-1"]}},
        included=["db"],
        include=["more.yaml"],
        volumes={"bound": {"driver_opts": bound}, "outside": {"external": True, "name": "prod"}},
    )

    document, copied, lines = isolated(file)

    names = "bitnami wurstmeister default long$ key.jks device extended included".split()  # noqa: SIM905
    expected = [
        UserStorage("volume", "prod"),
        *(UserStorage("bind", str(tmp_path / n)) for n in names),
    ]
    assert sorted(copied) == sorted(expected)
    assert str(tmp_path) not in yaml.safe_dump(document)
    assert all(name.startswith(("copy-", SUPERVISOR)) for name in document["volumes"])
    assert [sum(f"{s.name} is not mounted" in line for line in lines) for s in copied] == [1] * 9
    del document["services"]["kafka-chaos-agent"]
    mounts = {m["target"]: m for s in document["services"].values() for m in s.get("volumes", [])}
    assert mounts["/shared"]["source"] == mounts["/bitnami/kafka/data"]["source"]
    assert mounts["/shared"]["read_only"]
    assert mounts["/key.jks"]["source"].startswith("/run-volumes/")


def test_named_volumes_lose_their_names_and_drivers(tmp_path):
    volumes = {
        "plain": None,
        "named": {"name": "prod"},
        "nfs": {"driver_opts": {"type": "nfs", "o": "addr=127.0.0.1", "device": ":/kafka"}},
        "plugin": {"driver": "rexray"},
    }
    file = read(tmp_path, {"volumes": [f"{name}:/{name}" for name in volumes]}, volumes=volumes)

    document, copied, lines = isolated(file)

    assert document["volumes"] == {name: {"labels": LABELS} for name in (*volumes, SUPERVISOR)}
    assert (copied, len(lines)) == ([], 5)


def test_sockets_devices_and_privileges_are_removed(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind("engine.sock")
    monitor = {
        "image": "monitor",
        "volumes": ["./engine.sock:/var/run/docker.sock:ro", "/:/rootfs:ro", "/sys:/sys:ro"],
        "privileged": True,
        "devices": ["/dev/null:/dev/disk"],
        "device_cgroup_rules": ["b 8:* rwm"],
        "pid": "host",
        "ipc": "host",
        "cgroup": "host",
        "cap_add": ["NET_ADMIN", "SYS_ADMIN"],
    }

    document, copied, lines = isolated(read(tmp_path, {}, {"monitor": monitor}))

    left = {key: value for key, value in document["services"]["monitor"].items() if key in monitor}
    assert left == {"image": "monitor", "volumes": [], "cap_add": ["NET_ADMIN"]}
    assert (copied, len(lines)) == ([], 13)


def test_the_files_of_secrets_and_configs_are_copied(tmp_path):
    (tmp_path / "password").touch()
    (tmp_path / "folder").mkdir()
    file = read(
        tmp_path,
        {"secrets": ["password"], "configs": ["folder"]},
        secrets={"password": {"file": "./password"}},
        configs={"folder": {"file": "./folder"}},
    )

    document, _, _ = isolated(file)

    assert document["secrets"]["password"]["file"] == "/run-volumes/1"
    assert document["configs"]["folder"]["file"] == "/run-volumes/0"


@pytest.mark.parametrize(
    ("broker", "message"),
    [
        ({"volumes_from": ["container:prod"]}, "volumes_from container:prod"),
        ({"volumes": [{"type": "cluster", "source": "a", "target": "/a"}]}, "type cluster"),
    ],
)
def test_storage_that_cannot_be_isolated_is_rejected(tmp_path, broker, message):
    with pytest.raises(UsageError, match=message):
        read(tmp_path, broker)

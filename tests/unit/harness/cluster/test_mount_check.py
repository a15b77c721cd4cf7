"""The check of containers' actual mounts, after the start and before a log is truncated."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from faults.power_loss import truncate_logs
from harness.cluster.docker.docker_cluster import DockerCluster
from harness.cluster.docker.mount_check import RunStorage
from harness.core.cluster import Broker
from harness.core.errors import ClusterBroken

LABELS = {"kafka-chaos.run": "this", "kafka-chaos.owner": "1@2"}
VOLUMES = [
    {"Mountpoint": f"/volumes/{name}", "Labels": labels, "Driver": driver, "Options": options}
    for name, labels, driver, options in (
        ("own", LABELS, "local", None),
        ("users", None, "local", None),
        ("other-run", LABELS | {"kafka-chaos.run": "other"}, "local", None),
        ("bound", LABELS, "local", {"o": "bind", "device": "/home"}),
        ("plugin", LABELS, "nfs", None),
    )
]


def volume(name, target="/data"):
    source = f"/volumes/{name}"
    return {"Type": "volume", "Name": name, "Source": source, "Destination": target, "RW": True}


def bind(source, target="/data", *, writable=True):
    return {"Type": "bind", "Source": source, "Destination": target, "RW": writable}


def storage(*mounts, labels=LABELS, **host):
    named = [{"Source": each["Mountpoint"].rpartition("/")[2]} for each in VOLUMES]
    container = {
        "Id": "abc",
        "Name": "/kafka-1",
        "Config": {"Labels": labels},
        "HostConfig": {"Mounts": named, **host},
        "Mounts": mounts,
    }
    return RunStorage(labels=LABELS, containers=[container], volumes=VOLUMES)


@pytest.mark.parametrize(
    "mount",
    [
        volume("own"),
        volume("anonymous"),
        bind("/volumes/own/nested"),
        {"Type": "tmpfs", "Source": "", "Destination": "/data", "RW": True},
    ],
)
def test_the_runs_own_storage_is_accepted(mount):
    assert storage(mount).check_mounts() is None
    assert storage(mount).check_log_dirs("abc", ["/data/logs"]) is None


@pytest.mark.parametrize(
    "found",
    [
        *(storage(volume(name)) for name in ("users", "other-run", "bound", "plugin")),
        storage(bind("/home/me/data")),
        storage(bind("/volumes/own-not")),
        storage(bind(__file__, "/etc/secret", writable=False)),
        storage(bind("/", "/host", writable=False)),
        storage(volume("by-short-syntax"), Binds=["by-short-syntax:/data:rw"]),
        storage(volume("inherited"), VolumesFrom=["users-container:rw"]),
        storage(Privileged=True),
        storage(Devices=[{"PathOnHost": "/dev/sda"}]),
    ],
)
def test_anything_else_stops_the_start_and_the_truncation(found):
    with pytest.raises(ClusterBroken, match="Refusing to use kafka-1"):
        found.check_mounts()
    with pytest.raises(ClusterBroken, match="Refusing"):
        found.check_log_dirs("abc", ["/data/logs"])


@pytest.mark.parametrize(
    "found", [storage(labels={}), storage(bind(__file__, "/data/logs/t-0/0.log", writable=False))]
)
def test_a_log_in_a_foreign_container_or_with_a_foreign_file_is_not_truncated(found):
    with pytest.raises(ClusterBroken, match="Refusing to truncate"):
        found.check_log_dirs("abc", ["/data/logs"])


@pytest.mark.parametrize(
    ("name", "created", "is_own"),
    [("a" * 64, "10:00:05", True), ("a" * 64, "10:00:04", False), ("named", "10:00:05", False)],
)
def test_on_podman_only_a_volume_that_came_with_the_container_is_anonymous(name, created, is_own):
    (container,) = storage(volume(name), Binds=[f"{name}:/data:rw"]).containers
    listed = VOLUMES[1] | {"Name": name, "Mountpoint": f"/volumes/{name}"}
    found = RunStorage(
        labels=LABELS,
        containers=[container | {"Created": "2027-01-01T10:00:05.674956597Z"}],
        volumes=[listed | {"CreatedAt": f"2027-01-01T{created}Z"}],
    )

    with nullcontext() if is_own else pytest.raises(ClusterBroken, match="Refusing to use"):
        found.check_mounts()


def test_cut_tail_checks_the_storage_before_it_calls_the_agent():
    requests = []
    cluster = SimpleNamespace(
        _log_dirs=lambda broker: ("/data",),
        _containers={1: SimpleNamespace(container=SimpleNamespace(id="abc"))},
        project=SimpleNamespace(storage=lambda: storage(volume("users"))),
        ask_agent=lambda *args, **kwargs: requests.append(args) or {"logs": []},
    )
    cluster.writable_log_dirs = lambda broker: DockerCluster.writable_log_dirs(cluster, broker)

    with pytest.raises(ClusterBroken, match="the volume users is mounted at /data"):
        truncate_logs(cluster, Broker(1, "kafka-1"))

    assert requests == []

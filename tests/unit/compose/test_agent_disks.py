"""The agent's disk commands, as far as they work without a loop device."""

import json
import shutil
from types import SimpleNamespace

import pytest

from fault_agent import actions, leases, loop_devices, processes, program
from fault_agent.disk_faults import loss, read_segment
from fault_agent.disk_limits import limit_lines
from fault_agent.disks import MIB
from fault_agent.leases import Action
from faults.corrupt_batch import fails_checksum
from tests.batches import v2

LEASE = {"id": "1", "limit_s": 60}
BATCHES = [v2(0, [1, 2]), v2(2, [3, 4]), v2(4, [5])]


def add_process(pid, parent, name):
    folder = processes.PROC / str(pid)
    folder.mkdir(parents=True)
    (folder / "stat").write_text(f"{pid} ({name}) S {parent} {'0 ' * 17}7 0")
    (folder / "cmdline").write_text(f"{name}\0")


@pytest.fixture
def root(tmp_path, monkeypatch):
    """The files of container 10, which has no JVM."""
    monkeypatch.setattr(processes, "PROC", tmp_path / "proc")
    monkeypatch.setattr(leases, "FOLDER", tmp_path / "run")
    monkeypatch.setattr(loop_devices, "SYS_BLOCK", tmp_path / "block")
    add_process(10, 1, "supervisor")
    return tmp_path / "proc/10/root"


@pytest.fixture
def segment(root):
    for name, content in (("orders-0", BATCHES), ("__consumer_offsets-0", BATCHES * 2)):
        (root / "data" / name).mkdir(parents=True)
        (root / "data" / name / f"{0:020}.log").write_bytes(b"".join(content))
    return root / f"data/orders-0/{0:020}.log"


def ask(command, **arguments):
    document = {"container_pid": 10, "log_dirs": ["/data"], "lease": LEASE, **arguments}
    return program.perform(command, json.dumps(document))


def test_one_bit_of_the_middle_batch_is_flipped(segment, root):
    (root / "data/.kafka_cleanshutdown").touch()

    place = ask("flip_bit")

    changed = int.from_bytes(segment.read_bytes()) ^ int.from_bytes(b"".join(BATCHES))
    assert changed.bit_count() == 1
    assert fails_checksum(segment.read_bytes()[place["position"] :][: place["size"]])
    assert (place["log"], place["offset"], place["log_end"]) == ("orders-0", 2, 5)
    assert not (root / "data/.kafka_cleanshutdown").exists()


def test_a_running_brokers_bit_is_flipped_only_on_request_and_the_lease_restores_it(segment):
    add_process(11, 10, "java")
    assert "still runs" in ask("flip_bit")["error"]

    ask("flip_bit", live=True)
    assert segment.read_bytes() != b"".join(BATCHES)
    ask("heal")

    assert segment.read_bytes() == b"".join(BATCHES)


def test_a_batch_that_the_broker_has_replaced_is_not_changed_again(segment):
    ask("flip_bit", live=True)
    replaced = BATCHES[0] + v2(2, [8, 9])
    segment.write_bytes(replaced)

    assert ask("restore_bit")["notes"] == ["the batch was replaced"]
    assert segment.read_bytes() == replaced


@pytest.mark.parametrize("command", ["flip_bit", "truncate_index"])
def test_no_symbolic_link_is_followed(segment, tmp_path, command):
    outside = tmp_path / "outside"
    outside.write_bytes(bytes(16))
    segment.with_suffix(".index").symlink_to(outside)

    assert "symbolic link" in ask(command)["error"]
    assert (outside.read_bytes(), segment.read_bytes()) == (bytes(16), b"".join(BATCHES))


@pytest.mark.parametrize(
    "command", ["disk_freeze", "disk_fill", "disk_fail", "disk_crash", "disk_wipe", "disk_limit"]
)
def test_a_directory_that_the_agent_did_not_mount_is_not_touched(segment, command):
    response = ask(command, folder="/data", folders=["/data"], bytes_per_s=1, iops=0)

    assert response["error"] == "The node has no file systems of its own."
    assert ask("leases")["leases"] == []


def test_no_image_is_created_if_the_host_would_get_full(root, monkeypatch):
    root.mkdir()
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(free=2300 * MIB))
    disks = [
        {"container_pid": 10, "image": f"/{n}.img", "folder": f"/{n}/data", "size_mib": 128}
        for n in range(2)
    ]

    assert "need 256 MiB and 2,048 MiB must stay free" in ask("disks_create", disks=disks)["error"]
    assert list(root.iterdir()) == []


@pytest.fixture
def opened(root, monkeypatch):
    """The images whose file systems were opened, on a host with three loop devices."""
    images = ("/v/kc-0000aaaa-broker-1-disk-1.img (deleted)", "/kc-0000bbbb-b.img", "/snap/x.snap")
    for number, image in enumerate(images):
        (loop_devices.SYS_BLOCK / f"loop{number}/loop").mkdir(parents=True)
        (loop_devices.SYS_BLOCK / f"loop{number}/loop/backing_file").write_text(f"{image}\n")
    names = []

    def file_system(name):
        names.append(name)
        raise OSError

    monkeypatch.setattr(loop_devices, "file_system", file_system)
    monkeypatch.setattr("fault_agent.disk_faults.file_system", file_system)
    return names


def test_only_the_clusters_own_devices_are_released(opened):
    assert "error" in ask("disks_release", project="kc")
    ask("disks_release", project="kc-0000aaaa")

    assert opened == ["kc-0000aaaa-broker-1-disk-1.img"]


def test_a_disk_is_thawed_even_if_its_container_is_gone(opened):
    gone = {"container_pid": 99, "container_ticks": 1}

    with pytest.raises(OSError):  # noqa: PT011 (the fixture's)
        actions.undo(Action(kind="disk_thaw", resource="kc-0000bbbb-b.img", **gone))

    assert opened == ["kc-0000bbbb-b.img"]


@pytest.mark.parametrize(
    ("after", "end_after"),
    [
        ({"0": (10, 100), "10": (20, 100)}, None),
        ({"0": (10, 100), "10": (15, 50)}, 15),
        ({"0": (10, 100)}, 10),
        ({"0": (4, 40), "10": (20, 100)}, 4),
        ({}, 0),
    ],
)
def test_a_log_ends_in_the_first_segment_that_lost_records(after, end_after):
    lost = loss({"0": (10, 100), "10": (20, 100)}, after)

    assert (lost and (lost["end_before"], lost["end_after"])) == (
        None if end_after is None else (20, end_after)
    )


@pytest.mark.parametrize("tail", [b"", bytes(60), b"\xff" * 60], ids=["none", "zeros", "garbage"])
def test_a_stale_index_and_a_torn_tail_do_not_hide_a_segments_end(segment, tail):
    before = read_segment(segment, None)
    segment.write_bytes(BATCHES[0] + BATCHES[1] + tail)
    segment.with_suffix(".index").write_bytes((1).to_bytes(4) + (70).to_bytes(4))

    assert (before[0], read_segment(segment, before)[0]) == (5, 4)


def test_limits_are_written_for_both_cgroup_versions():
    assert limit_lines("7:3", 1024, 0, is_v2=True) == {
        "io.max": "7:3 rbps=1024 riops=max wbps=1024 wiops=max"
    }
    assert limit_lines("7:3", 0, 20, is_v2=False) == {
        "blkio.throttle.read_bps_device": "7:3 0",
        "blkio.throttle.read_iops_device": "7:3 20",
        "blkio.throttle.write_bps_device": "7:3 0",
        "blkio.throttle.write_iops_device": "7:3 20",
    }

"""Copies of a user's files: configuration is kept, Kafka and ZooKeeper data is not."""

import json
import os

import pytest

from fault_agent import copies, program

SEGMENT = f"{0:020}.log"


@pytest.fixture
def user(tmp_path):
    (tmp_path / "user").mkdir()
    return tmp_path / "user"


def write(folder, *names):
    for name in names:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(name)


def copied(tmp_path, *sources):
    """Return the path and the content kind of each source's copy."""
    mounts = []
    for number, source in enumerate(sources):
        volume = tmp_path / f"volume-{number}"
        volume.mkdir()
        mounts.append({"source": str(source), "volume": str(volume), "host_path": str(source)})
    answer = program.perform("copy_mounts", json.dumps({"mounts": mounts}))
    return [(tmp_path / c["volume"] / c["path"], c["content"]) for c in answer["copies"]]


def files_in(folder):
    return {str(path.relative_to(folder)) for path in folder.rglob("*") if not path.is_dir()}


@pytest.mark.parametrize(
    "data",
    [
        ("data/meta.properties", f"data/orders-0/{SEGMENT}"),
        ("kafka-logs-abc/recovery-point-offset-checkpoint", "kafka-logs-abc/orders-0/x"),
        (f"metadata/__cluster_metadata-0/{SEGMENT}", "metadata/__cluster_metadata-0/quorum-state"),
        ("zookeeper/version-2/log.1",),
    ],
)
def test_data_is_left_out_wherever_it_is(tmp_path, user, data):
    write(user, "config/server.properties", "myid", *data)

    ((copy, content),) = copied(tmp_path, user)

    assert files_in(copy) == {"config/server.properties", "myid"}
    assert content == "without-data"


def test_a_log_directory_or_a_missing_source_becomes_an_empty_writable_volume(tmp_path, user):
    write(user, "meta.properties", f"orders-0/{SEGMENT}")

    results = copied(tmp_path, user, tmp_path / "missing")

    assert [content for _, content in results] == ["without-data", "empty"]
    for copy, _ in results:
        assert (list(copy.iterdir()), copy.stat().st_mode & 0o777) == ([], 0o777)


def test_modes_and_links_are_kept_and_special_files_are_not(tmp_path, user):
    write(user, "start.sh")
    (user / "start.sh").chmod(0o750)
    (user / "link").symlink_to("start.sh")
    os.mkfifo(user / "pipe")

    ((copy, content),) = copied(tmp_path, user)

    assert (files_in(copy), content) == ({"start.sh", "link"}, "all")
    assert (copy / "start.sh").stat().st_mode & 0o777 == 0o750
    assert os.readlink(copy / "link") == "start.sh"


def test_a_source_inside_another_shares_its_copy(tmp_path, user):
    write(user, "broker/keystore.jks")

    (inner, _), (outer, _) = copied(tmp_path, user / "broker/keystore.jks", user)

    assert inner == outer / "broker/keystore.jks"


def test_a_link_is_never_returned_as_the_path_to_mount(tmp_path, user):
    write(tmp_path, "elsewhere/key")
    (user / "certs").symlink_to(tmp_path / "elsewhere")

    _, (inner, _) = copied(tmp_path, user, user / "certs")

    assert inner.resolve() == tmp_path / "volume-1"
    assert files_in(inner) == {"key"}


@pytest.mark.parametrize(("limit", "value"), [("LIMIT_BYTES", 12), ("LIMIT_ENTRIES", 2)])
def test_a_source_over_a_limit_is_not_copied_but_a_small_one_inside_it_is(
    tmp_path, user, monkeypatch, limit, value
):
    monkeypatch.setattr(copies, limit, value)
    write(user, "first", "second", "certs/key")

    (outer, content), (inner, _) = copied(tmp_path, user, user / "certs/key")

    assert (files_in(outer), content) == (set(), "too-large")
    assert inner.read_text() == "certs/key"

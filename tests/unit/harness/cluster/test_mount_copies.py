"""Copies of a user's files: configuration is kept, Kafka and ZooKeeper data is not."""

import os
import subprocess
import tarfile
from types import SimpleNamespace

import pytest

from harness.cluster.docker.compose_files import copy_program
from harness.cluster.docker.compose_files.copy_program import CopyRequest
from harness.cluster.docker.compose_files.mount_upload import readable_listing, upload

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
    """Upload the sources, copy them as the container does, and return each path and content."""

    def put_archive(_, outer):
        with tarfile.open(fileobj=outer) as archive:
            inner = archive.extractfile("upload.tar").read()
        subprocess.run(["tar", "-xpf", "-", "-C", tmp_path], input=inner, check=True)

    uploads = {f"/from/{n}": (each, readable_listing(each)) for n, each in enumerate(sources)}
    upload(SimpleNamespace(put_archive=put_archive), uploads)
    requests = []
    for number, source in enumerate(sources):
        (volume := tmp_path / f"volume-{number}").mkdir()
        origin = f"{tmp_path}/from/{number}"
        requests.append(CopyRequest(source=origin, volume=str(volume), host_path=str(source)))
    return [
        (tmp_path / each.volume / each.path, listing.content)
        for each, (_, listing) in zip(
            copy_program.copy_all(requests), uploads.values(), strict=True
        )
    ]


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
    monkeypatch.setattr(copy_program, limit, value)
    write(user, "first", "second", "certs/key")

    (outer, content), (inner, _) = copied(tmp_path, user, user / "certs/key")

    assert (files_in(outer), content) == (set(), "too-large")
    assert inner.read_text() == "certs/key"


def test_kafka_data_is_not_even_uploaded(tmp_path, user):
    write(user, "server.properties", "data/meta.properties", f"data/orders-0/{SEGMENT}")

    copied(tmp_path, user)

    assert files_in(tmp_path / "from") == {"0/server.properties"}


def test_a_source_with_a_file_that_this_user_may_not_read_is_left_to_the_engine(user, monkeypatch):
    write(user, "public", "key")
    monkeypatch.setattr(os, "access", lambda path, _: path.name != "key")

    assert readable_listing(user) is None
    assert readable_listing(user / "public") is not None

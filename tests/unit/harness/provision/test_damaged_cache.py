"""A cache that is damaged or cannot be written is repaired, or ends a command with code 4."""

import errno
import hashlib
import json
import zipfile
from http.client import IncompleteRead
from pathlib import Path

import pytest

from harness.core.errors import EnvironmentBroken
from harness.gateway.codec import Codec
from harness.host.cache import cache_folder
from harness.provision import message_definitions
from verifiers.spark.session import archive_options

definitions_file = message_definitions.definitions_file.__wrapped__


@pytest.fixture
def jar(tmp_path, monkeypatch):
    """The only release's jar, in an otherwise empty cache. Every download breaks off."""

    def break_off(*_, **__):
        raise IncompleteRead(b"PK", 10_000_000)

    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr("urllib.request.urlopen", break_off)
    path = cache_folder() / "kafka-clients-9.0.0.jar"
    with zipfile.ZipFile(path, "w") as archive:
        for name in ("PingRequest", "PingResponse"):
            definition = {"name": name, "apiKey": 7, "validVersions": "0"}
            archive.writestr(f"common/message/{name}.json", json.dumps(definition))
    checksum = hashlib.sha256(path.read_bytes()).hexdigest()
    monkeypatch.setattr(message_definitions, "JARS", {"9.0.0": checksum})
    return path


@pytest.mark.parametrize("content", [b'[{"apiKey": 0, ', b"", b"[]", b"{}", b"[1]", b"\xff\0"])
def test_damaged_definitions_are_replaced(jar, content):
    jar.with_name("kafka-messages-9.0.0.json").write_bytes(content)

    assert Codec(definitions_file()).definitions.names == {7: "Ping"}


def test_a_download_that_breaks_off_names_the_remedy_and_any_damaged_file(jar):
    jar.unlink()
    with pytest.raises(EnvironmentBroken, match=r"^Kafka's .*IncompleteRead.*copy kafka-clients"):
        definitions_file()

    jar.with_name("kafka-messages-9.0.0.json").write_text("[")
    with pytest.raises(EnvironmentBroken, match=r"kafka-messages-9\.0\.0\.json is damaged"):
        definitions_file()


def test_a_cache_folder_that_cannot_be_created_names_the_variable(monkeypatch):
    monkeypatch.delenv("XDG_CACHE_HOME", raising=False)
    monkeypatch.setenv("HOME", "/dev/null")

    with pytest.raises(EnvironmentBroken, match=r"/dev/null/\.cache.*XDG_CACHE_HOME"):
        cache_folder()
    assert archive_options(Path("java")) == []


@pytest.mark.parametrize(
    ("name", "number", "expected"),
    [
        ("kafka-chaos/build.lock", errno.EROFS, "XDG_CACHE_HOME"),
        ("kafka-chaos/doctor.json", errno.EISDIR, "XDG_CACHE_HOME"),
        ("elsewhere", errno.EACCES, "elsewhere cannot be used"),
    ],
)
def test_a_file_that_cannot_be_written_is_no_internal_error(
    name, number, expected, invoke, tmp_path, monkeypatch
):
    def write(**_):
        raise OSError(number, "Refused", str(tmp_path / name))

    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr("harness.provision.doctor.diagnose", write)

    code, _, err = invoke("doctor")

    assert code == 4
    assert expected in err
    assert "Traceback" not in err

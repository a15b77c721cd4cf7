"""The log of a child process: masked, bounded, and harmless on a full disk."""

import subprocess
from pathlib import Path

import pytest

from harness.core.secrets.masking import Masks
from harness.processes import masked_log
from harness.processes.masked_log import MaskedLog


def logged(path, command):
    log = MaskedLog(path)
    with log.stream:
        status = subprocess.call(["sh", "-c", command], stdout=log.stream)
    log.drain()
    return log, status


@pytest.fixture(params=["", "example-pass"])
def password(request, monkeypatch):
    masks = Masks()
    masks.add_password(request.param)
    monkeypatch.setattr(masked_log, "MASKS", masks)
    return request.param


def test_a_long_log_keeps_its_beginning_and_its_end(tmp_path, monkeypatch, password):
    monkeypatch.setattr(masked_log, "KEPT_BYTES", 100_000)

    log, _ = logged(tmp_path / "log", "seq 1000000")

    content = (tmp_path / "log").read_bytes()
    assert 200_000 < len(content) < 400_000
    assert content.startswith(b"1\n2\n")
    assert content.count(b"left out the middle") == 1
    assert log.tail(15) == b"999999\n1000000\n"


def test_a_short_log_is_whole_and_its_tail_is_that_of_the_latest_child(tmp_path, password):
    logged(tmp_path / "log", "echo first")
    log, _ = logged(tmp_path / "log", "printf second")

    assert (tmp_path / "log").read_text() == "first\nsecond"
    assert log.tail(1000) == b"second"


def test_a_secret_that_is_written_in_two_parts_is_masked(tmp_path, password):
    logged(tmp_path / "log", "printf 'a example-'; sleep 0.1; printf 'pass b\\nexample%%2Dpass'")

    masked = "a {hidden:password} b\n{hidden:password}"
    assert ((tmp_path / "log").read_text() == masked) == bool(password)


def test_a_child_survives_a_full_disk(password):
    assert logged(Path("/dev/full"), "echo 1; sleep 0.1; echo 2; sleep 0.1; echo 3")[1] == 0

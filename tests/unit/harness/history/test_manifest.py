"""Evidence that changed after sealing is named, and neither verified nor overwritten."""

import os
import shutil

import pyarrow.parquet as pq
import pytest

from harness.core.errors import HistoryUnreadable, UsageError
from harness.history.manifest import check_manifest, write_manifest
from harness.history.seal import seal
from harness.journals.run_dir import RunDir
from kafka_chaos.campaigns.shared.single_run import verify_and_report_all
from tests.stored_runs import NAMES, unpack
from verifiers.run_folder.unmanifested import check_unmanifested

SEGMENT = "cluster/broker-1/data/orders-0/00000000000000000000.log"
RAW = "history/raw/process-0.arrows"


@pytest.fixture
def run(tmp_path):
    run_dir = RunDir.open(unpack("85ad0a0-valid", tmp_path))
    write_manifest(run_dir)
    return run_dir


def _halve(path):
    os.truncate(path, path.stat().st_size // 2)


def _flip_a_bit(path):
    data = bytearray(path.read_bytes())
    data[100] ^= 1
    path.write_bytes(data)


def _contents(folder):
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


@pytest.mark.parametrize(
    ("name", "change", "problem"),
    [
        (RAW, _halve, "has [0-9,]+ bytes instead of"),
        (RAW, os.unlink, "is missing"),
        (SEGMENT, os.unlink, "is missing"),
        (SEGMENT, _flip_a_bit, "has a different checksum"),
        ("faults.jsonl", _halve, "has [0-9,]+ bytes instead of"),
        ("history/send/0.parquet", os.unlink, "is missing"),
        ("manifest.json", os.unlink, "cannot be read"),
        ("run.json", _halve, "cannot be read"),
    ],
)
def test_a_changed_file_is_named_and_nothing_is_written(run, name, change, problem):
    change(run.path / name)
    before = _contents(run.path)

    with pytest.raises(HistoryUnreadable, match=f"{name} {problem}") as raised:
        raise verify_and_report_all([run])[0]

    assert raised.value.exit_code == 3
    assert _contents(run.path) == before


def test_the_raw_history_may_be_removed_as_a_whole(run):
    shutil.rmtree(run.raw_history)
    (run.path / "faults.jsonl").unlink()

    with pytest.raises(HistoryUnreadable, match=r"\(faults.jsonl is missing\)"):
        check_manifest(run)


def test_a_file_on_remote_storage_is_checked_by_its_size(run):
    size = (run.path / SEGMENT).stat().st_size
    (run.path / SEGMENT).unlink()

    check_manifest(run, {SEGMENT: size})
    with pytest.raises(HistoryUnreadable, match=f"{SEGMENT} has 7 bytes"):
        check_manifest(run, {SEGMENT: 7})


@pytest.mark.parametrize("name", ["e9631b5-valid", "85ad0a0-valid"])
def test_a_history_without_a_manifest_is_not_sealed_again_from_less_data(tmp_path, name):
    folder = unpack(name, tmp_path)
    _halve(folder / RAW)
    before = _contents(folder)

    with pytest.raises(HistoryUnreadable, match=f"{RAW} has .* when it was sealed"):
        seal(folder)

    assert _contents(folder) == before


def test_a_folder_of_an_unknown_schema_is_rejected(run):
    run.update(schema=3)

    with pytest.raises(UsageError, match=r"has schema 3, .* schema 1 to 2"):
        RunDir.open(run.path)


@pytest.mark.parametrize("stored", ["e9631b5-valid", "85ad0a0-valid"])
@pytest.mark.parametrize(
    ("removed", "halved", "problem"),
    [
        ([SEGMENT], [], "broker-1/data/orders-0 has no segment"),
        ([SEGMENT, "verdict.json"], [], "broker-1/data/orders-0 has no segment"),
        ([], [SEGMENT], "broker-1/data/orders-0 has [0-9,]+ bytes of segments instead of"),
        ([RAW, "history/send/0.parquet"], [], "history/send/0.parquet is missing"),
        (
            ["history/raw/process-300.arrows", "history/final/300.parquet", "history/sealed.json"],
            [],
            "history/final/300.parquet is missing",
        ),
    ],
)
def test_evidence_lost_from_a_folder_without_a_manifest_is_named(
    tmp_path, stored, removed, halved, problem
):
    folder = unpack(stored, tmp_path)
    for name in removed:
        (folder / name).unlink()
    for name in halved:
        _halve(folder / name)
    before = _contents(folder)

    with pytest.raises(HistoryUnreadable, match=problem):
        raise verify_and_report_all([RunDir.open(folder)])[0]

    assert _contents(folder) == before


@pytest.mark.parametrize("stored", NAMES[:3])
def test_a_folder_without_a_manifest_may_lack_what_can_be_rebuilt_or_is_not_needed(
    tmp_path, stored
):
    resealed, archived = (RunDir.open(unpack(stored, tmp_path / name)) for name in "ab")
    sends = resealed.path / "history/send/0.parquet"
    rows = pq.read_table(sends).num_rows
    sends.unlink()
    (resealed.path / "history/sealed.json").unlink()
    shutil.rmtree(archived.raw_history)

    check_unmanifested(archived)
    check_unmanifested(resealed)
    seal(resealed.path)

    assert pq.read_table(sends).num_rows == rows


@pytest.mark.parametrize("stored", ["e9631b5-valid", "85ad0a0-valid"])
@pytest.mark.parametrize("process", [0, 100, 300])
def test_parquet_is_not_overwritten_from_fewer_rows_without_an_inventory(tmp_path, stored, process):
    folder = unpack(stored, tmp_path)
    (folder / "history/sealed.json").unlink()
    _halve(folder / f"history/raw/process-{process}.arrows")
    files = sorted(folder.glob(f"history/*/{process}.parquet"))
    before = [file.read_bytes() for file in files]

    with pytest.raises(HistoryUnreadable, match=f"process-{process}.arrows has fewer rows"):
        seal(folder)

    assert [file.read_bytes() for file in files] == before
    assert not list(folder.glob("history/*/.*.draft"))

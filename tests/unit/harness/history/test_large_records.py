"""Batches are bounded by bytes, so that large records do not exhaust memory."""

import re

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.app_records import rows
from harness.app_records.columns import Columns
from harness.app_records.dumps import DumpReader
from harness.app_records.templates import SAMPLE_RUN
from harness.core.app.formats import AppFormats, InputFormat
from harness.core.app.model import ID_PATTERN, _ids_in, id_of, uuid_of
from harness.core.errors import UsageError
from harness.core.support.input_limits import nesting
from harness.history.format import read_frames
from harness.history.row_groups import BATCH_BYTES
from harness.history.seal import seal
from harness.run.app.tables import Table
from workloads.clients.app_observer import Dump, ObserverSettings, OutputRecorder
from workloads.clients.control import Control

MEGABYTE = b"x" * 1_000_000
COUNT = 100


def rows_by_group(path):
    metadata = pq.read_metadata(path)
    return [metadata.row_group(n).num_rows for n in range(metadata.num_row_groups)]


def observer(folder, **given):
    (folder / "history" / "raw").mkdir(parents=True)
    history = str(folder / "history" / "raw" / "process-1.arrows")
    return ObserverSettings(
        run_id=SAMPLE_RUN,
        seed=1,
        bootstrap="",
        process=1,
        history=history,
        topic="",
        stall_s=1,
        **given,
    )


def table_in(folder):
    return Table(folder / "0.parquet", AppFormats(inputs={"in": InputFormat()}), SAMPLE_RUN)


def test_the_final_read_writes_and_seals_large_outputs_in_small_batches(tmp_path):
    recorder = OutputRecorder(observer(tmp_path, outputs=["out"], is_final=True))
    for offset in range(COUNT):
        recorder.output(("out", 0, offset), [offset], None, MEGABYTE)
    recorder.close()

    seal(tmp_path)

    frames = read_frames(tmp_path / "history" / "raw" / "process-1.arrows")
    assert max(batch.nbytes for _, batch in frames) < 2 * BATCH_BYTES
    groups = rows_by_group(tmp_path / "history" / "output" / "1.parquet")
    assert sum(groups) == COUNT
    assert max(groups) * len(MEGABYTE) < 2 * BATCH_BYTES


def test_a_table_keeps_large_rows_out_of_memory(tmp_path):
    table, before = table_in(tmp_path), pa.total_allocated_bytes()

    for _ in range(2):
        table.replace(table.row(None, (b"%d" % n + MEGABYTE, None)) for n in range(COUNT))

    assert pa.total_allocated_bytes() - before < BATCH_BYTES
    assert max(rows_by_group(tmp_path / "0.parquet")) * len(MEGABYTE) < 2 * BATCH_BYTES
    assert pq.read_table(tmp_path / "0.parquet", columns=["offset"])[0].to_pylist() == [
        *range(COUNT)
    ]


def nested(levels):
    return b'{"a": ' * levels + b"1" + b"}" * levels


@pytest.mark.parametrize("lines", [2, 2_000])
@pytest.mark.parametrize("levels", [65, 400, 900, 5_000])
def test_a_dump_that_is_nested_too_deeply_is_refused(tmp_path, levels, lines):
    with pytest.raises(UsageError, match=r"levels of nested values|not JSON"):
        table_in(tmp_path).take_dump((nested(levels) + b"\n") * min(lines, 200_000 // levels))


def test_a_dump_at_the_limit_of_nesting_is_read():
    assert len(DumpReader().read(nested(64) + b"\n" + nested(64))) == 2


def test_the_deepest_levels_of_a_record_stay_text():
    columns = Columns()

    columns.add(None, *rows.plain(nested(600)))

    assert nesting(columns.fields) == 64


@pytest.mark.parametrize("is_final", [False, True])
def test_a_row_of_a_dump_without_an_id_is_counted_but_not_stored(tmp_path, is_final):
    own = observer(tmp_path, outputs=["(dump)"], command="echo 7,planted", is_final=is_final)
    Dump(own, recorder := OutputRecorder(own)).record(Control())
    recorder.close()

    frames = read_frames(tmp_path / "history" / "raw" / "process-1.arrows")
    outputs = [row for _, batch in frames for row in batch.to_pylist() if "payload" in row]
    assert [row["payload"] for row in outputs] == [None]


ID, UUID = id_of(SAMPLE_RUN, 7), uuid_of(SAMPLE_RUN, 9)
PIECES = [
    ID,
    ID.upper(),
    ID[:-1],
    UUID,
    UUID.replace("-", ""),
    UUID[1:],
    "kc",
    "6b63",
    "a",
    "-",
    "1",
]


@given(st.lists(st.sampled_from(PIECES)).map(lambda pieces: "".join(pieces).lower().encode()))
def test_the_fast_search_for_ids_finds_what_their_pattern_does(content):
    assert list(_ids_in(content)) == re.findall(ID_PATTERN.encode(), content)

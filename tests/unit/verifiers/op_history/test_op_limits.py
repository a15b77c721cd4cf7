"""Oversized lines, keys and nesting in an op history are problems of their line."""

import json
import tracemalloc

import pyarrow as pa
import pytest

from harness.core.support.input_limits import MAX_OP_KEY_CHARS, MAX_OP_LINE_BYTES
from verifiers.op_history import parser, splits
from verifiers.op_history.file_summary import describe
from verifiers.op_history.formats.converter import convert
from verifiers.op_history.schema import SPLIT


def line(index, **fields):
    event = {"index": index, "process": index, "type": "invoke", "f": "poll", "value": [["poll"]]}
    return json.dumps(event | fields).encode()


def parse_file(path):
    """Parse a file as the Spark workers do, and return its description."""
    rows = [{**split._asdict(), "split": split.number} for split in splits.splits_of(0, str(path))]
    batches = splits.parse(str(path.parent), iter([pa.RecordBatch.from_pylist(rows)]))
    return describe(path, [r for batch in batches for r in batch.to_pylist() if r["row"] == SPLIT])


def problems(tmp_path, *lines):
    path = tmp_path / "history.jsonl"
    path.write_bytes(b"\n".join(lines))
    return [(problem.line, problem.words) for problem in parse_file(path).problems]


def test_a_line_at_the_limit_is_accepted_and_a_longer_one_is_not(tmp_path):
    longest, too_long = line(0).ljust(MAX_OP_LINE_BYTES), line(1).ljust(MAX_OP_LINE_BYTES + 1)

    assert problems(tmp_path, longest, too_long, line(2)) == [
        (2, "is longer than the limit of 8 MiB")
    ]


def test_a_line_of_200_mb_is_never_held_in_memory(tmp_path):
    path = tmp_path / "history.jsonl"
    with path.open("wb") as file:
        file.write(line(0) + b"\n")
        file.seek(200_000_000)
        file.write(b"\n" + line(1) + b"\n")

    tracemalloc.start()
    try:
        described = parse_file(path)
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()

    assert [problem.line for problem in described.problems] == [2]
    assert described.lines == 3
    assert peak_bytes < 8 * MAX_OP_LINE_BYTES


@pytest.mark.parametrize("block_bytes", [7, 64, 4096])
@pytest.mark.parametrize("split_bytes", [41, 80, 81, 150, 4096])
def test_line_numbers_do_not_depend_on_splits_and_blocks(
    tmp_path, monkeypatch, split_bytes, block_bytes
):
    monkeypatch.setattr(splits, "SPLIT_BYTES", split_bytes)
    monkeypatch.setattr(splits, "_BLOCK_BYTES", block_bytes)
    for module in (splits, parser):
        monkeypatch.setattr(module, "MAX_OP_LINE_BYTES", 100)
    lines = [line(0).ljust(80), line(1).ljust(500), b"", line(2).ljust(100), b"{", b" " * 101]

    assert [number for number, _ in problems(tmp_path, *lines)] == [2, 5, 6]


@pytest.mark.parametrize("depth", [300, 5_000])
@pytest.mark.parametrize("field", ["error", "value", "process"])
def test_deep_nesting_is_a_problem_of_its_line(tmp_path, field, depth):
    completion = line(1, **{"process": 0, "type": "info", field: "NESTED"})
    nested = completion.replace(b'"NESTED"', b"[" * depth + b"]" * depth)

    assert [number for number, _ in problems(tmp_path, line(0), nested)] == [2]


@pytest.mark.parametrize("f", ["send", "poll"])
def test_keys_have_a_maximum_length(tmp_path, f):
    def history(key):
        value = [["send", key, [0, 1]] if f == "send" else ["poll", {key: [[0, 1]]}]]
        return line(0, f=f, value=[]), line(1, process=0, type="ok", f=f, value=value)

    assert problems(tmp_path, *history("k" * MAX_OP_KEY_CHARS)) == []
    assert problems(tmp_path, *history("k" * (MAX_OP_KEY_CHARS + 1))) == [
        (2, "has a key of 301 characters, and the limit is 300")
    ]


def test_a_history_saved_on_windows_is_accepted(tmp_path):
    assert problems(tmp_path, line(0) + b"\r", line(1) + b"\r", b"") == []


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_history_with_a_byte_order_mark_is_converted(tmp_path, encoding):
    saved, converted = tmp_path / "saved", tmp_path / "converted"
    saved.write_bytes(b"\r\n".join([line(0), line(1), b""]).decode().encode(encoding))

    convert(saved, converted)

    assert list(map(json.loads, converted.read_bytes().splitlines())) == [
        json.loads(line(0)),
        json.loads(line(1)),
    ]

"""Lines that are decoded as columns mean the same as lines that are read one by one."""

from dataclasses import replace
from random import Random

import pytest

from tests.tool_logs import NOISE, REBALANCE, START, STOP, acked, event, failed, kcat, read
from verifiers.op_history.formats.source import Unreadable, opened
from verifiers.op_history.formats.tool_logs import lines as tool_lines
from verifiers.op_history.formats.tool_logs.blocks import plain_lines
from verifiers.op_history.formats.tool_logs.records import Columns, Gaps, LogFile

OTHER_LINES = [
    START,
    STOP,
    NOISE,
    REBALANCE,
    "",
    failed(3),
    kcat(1, 1),
    acked(4, -1),
    acked("007", 9),
    acked("text", 2),
    read(5, 5, key='a"b'),
    read(10**17, 6),
    acked(1, 1)[:-9],
    f"producer-1 | {acked(2, 2)}",
    event("records_consumed", count=3),
    acked(8, 8).replace('"timestamp":1,', ""),
    read(8, 8).replace("{", '{"offset":7,'),
    read(8, 8).replace("{", '{"key":"first",'),
    read(9, 9).replace('"key":null,', ""),
    read(8, 8, key="last").replace("{", '{"key":null,'),
]


def random_lines(random):
    lines, offset = [], 0
    while len(lines) < 200:
        line_of, prefix = random.choice([acked, read]), random.choice(["", "", "1.", "-2."])
        for _ in range(random.randrange(8)):
            offset = max(offset + random.choice([1, 1, 1, 3, -1]), 0)
            key = random.choice([None, None, "NULL", "", "k"])
            lines.append(line_of(f"{prefix}{offset}", offset, random.randrange(2), key))
        lines += random.sample(OTHER_LINES, random.randrange(2))
    return lines


def content_of(path, lines):
    """Return what is read from the lines, with names in place of partition and label numbers."""
    path.write_text("".join(f"{line}\n" for line in lines))
    file = LogFile(number=1)
    with opened(path) as source:
        tool_lines.read_tool_log(source, "log", "both", file)
    records = file.records
    partitions, labels = records.partitions.names, records.labels.names

    def named(rows, clients):
        return [
            (partitions[partition], offset, labels[label], sequence, where, clients[client])
            for partition, offset, label, sequence, where, client in zip(
                *Columns.of(rows), strict=True
            )
        ]

    return (
        named(file.sends, records.producers.names),
        named(file.reads, range(len(records.kcat_by_consumer))),
        file.send_stamps,
        [(partitions[gap[0]], *gap[1:]) for gap in zip(*Gaps.of(records.gaps), strict=True)],
        [(partitions[each[0]], *each[1:]) for each in records.reversals],
        replace(records, partitions=None, labels=None, producers=None, gaps=None, reversals=None),
    )


@pytest.mark.parametrize("block_chars", [1, 700, 3_000])
@pytest.mark.parametrize("seed", range(4))
def test_plain_lines_give_the_same_records_as_indented_ones(
    tmp_path, monkeypatch, seed, block_chars
):
    monkeypatch.setattr(tool_lines, "_BLOCK_CHARS", block_chars)
    lines = random_lines(Random(seed))
    indented = [f" {line}" if line.startswith("{") else line for line in lines]

    assert content_of(tmp_path / "a", lines) == content_of(tmp_path / "b", indented)


def test_only_complete_records_are_plain():
    lines = [START, acked(0, 5), f" {acked(1, 6)}", read("3.7", 8, 2), acked(2, -1)]

    plain = plain_lines([f"{line}\n" for line in lines])

    assert plain.position.tolist() == [1, 3]
    assert (plain.offset.tolist(), plain.sequence.tolist()) == ([5, 8], [0, 7])


@pytest.mark.parametrize("wrong", ["", '"partition":-1,', '"partition":true,', '"partition":1.0,'])
def test_an_invalid_line_among_plain_ones_is_reported_with_its_number(tmp_path, wrong):
    lines = [acked(0, 0), acked(1, 1), acked(2, 2).replace('"partition":0,', wrong), acked(3, 3)]

    with pytest.raises(Unreadable) as raised:
        content_of(tmp_path / "log", lines)

    assert raised.value.problem.line == 3

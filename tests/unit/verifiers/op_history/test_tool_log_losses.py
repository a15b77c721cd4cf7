"""Which records the converter of tool logs takes for lost, and when it cannot decide."""

import json

import pytest

from tests.spark.op_reference import ops_of
from tests.tool_logs import (
    REBALANCE,
    START,
    STOP,
    acked,
    event,
    failed,
    kcat,
    reached_end,
    read,
    same,
    whole,
)
from verifiers.op_history.formats.converter import convert
from verifiers.op_history.formats.origin import ToolLogs

ALL = (0, 1, 2, 3, 4)
HOLE = (0, 1, 3, 4)
SENT, LIVE = whole(*same(acked, *ALL)), whole(*same(read, *ALL))
KEYED = whole(*(acked(n, n, key=str(n % 2)) for n in range(6)))
GROUP = "% Group g rebalanced (memberid m): assigned: orders [0]"
RESET = "INFO Fetch position FetchPosition{offset=2} is out of range for partition orders-0"
SHARED = event("offsets_acknowledged", count=1, success=True)
UNDECIDED = "undecided"


def final(*offsets, end=5):
    return [*same(kcat, *offsets), reached_end(end)]


def keyed(*offsets):
    return whole(*(read(n, n, key=str(n % 2)) for n in offsets))


def later(lines):
    return [line.replace('"timestamp":1,', '"timestamp":2,') for line in lines]


def untimed(lines):
    return [line.replace('"timestamp":1,', "") for line in lines]


def interleaved(**lines_by_container):
    prefixed = [
        [f"{name}  | {line}" for line in lines] for name, lines in lines_by_container.items()
    ]
    longest = max(map(len, prefixed))
    return [lines[n] for n in range(longest) for lines in prefixed if n < len(lines)]


def outcome(folder, files):
    """Return the offsets of the lost records, or UNDECIDED if only the evidence is incomplete."""
    paths = [folder / f"{number}.log" for number in range(len(files))]
    for path, lines in zip(paths, files, strict=True):
        path.write_text("\n".join(lines))
    # A file in both lists may have both kinds of line.
    origin = convert(ToolLogs(produced=paths, consumed=paths), folder / "history")
    ops = ops_of(map(json.loads, (folder / "history").read_text().splitlines()))
    polled = {value for op in ops for *_, value in op.polls}
    acks = [send for op in ops if op.type == "ok" for send in op.sends]
    unread = [offset for _, offset, value in acks if value not in polled]
    lost = sorted(offset for offset in unread if offset is not None)
    return lost or (UNDECIDED if unread or origin.missing_evidence else [])


ANY_LAYOUT = {
    "complete": ([SENT, LIVE, final(*ALL)], []),
    "gap in the final read": ([SENT, LIVE, final(*HOLE)], [2]),
    "gap in the first file": ([SENT, final(*HOLE), LIVE], [2]),
    "gap, kcat without stderr": ([SENT, LIVE, same(kcat, *HOLE)], [2]),
    "gap, two kcats without stderr": ([SENT, same(kcat, *ALL), same(kcat, *HOLE)], [2]),
    "gap, two verifiable consumers": ([SENT, LIVE, whole(*same(read, *HOLE))], [2]),
    "gap before the end": ([SENT, LIVE, final(0, 1, 2, 3)], [4]),
    "gap after a rebalance of the reader": (
        [SENT, whole(*same(read, *ALL), REBALANCE, *same(read, *HOLE))],
        [2],
    ),
    "gap that the reader fills later": (
        [SENT, whole(*same(read, *HOLE), REBALANCE, *same(read, *ALL))],
        UNDECIDED,
    ),
    "record out of order": ([SENT, whole(*same(read, 0, 2, 1, 3, 4))], UNDECIDED),
    "gap over a failed send": (
        [whole(*same(acked, 0, 1), failed(2), *same(acked, 3, 4)), LIVE, final(*HOLE)],
        UNDECIDED,
    ),
    "rebalance": ([SENT, LIVE, whole(*same(read, 0, 1), REBALANCE, *same(read, 3, 4))], []),
    "kcat members in turn": ([SENT, same(kcat, *HOLE), same(kcat, 2)], []),
    "kcat members overlap": ([SENT, same(kcat, *HOLE), same(kcat, 1, 2)], UNDECIDED),
    "kcat's stderr overtakes": ([SENT, [GROUP, *same(kcat, *HOLE)], same(kcat, 2)], []),
    "kcat's end overtakes": ([SENT, LIVE, [kcat(0, 0), reached_end(5), *same(kcat, *ALL[1:])]], []),
    "offset reset": ([SENT, LIVE, whole(*same(read, 0, 1), RESET, *same(read, 3, 4))], []),
    "log starts above the gap": ([SENT, LIVE, whole(*same(read, *HOLE)), final(3, 4)], UNDECIDED),
    "expired head": ([SENT, LIVE, final(3, 4)], []),
    "compacted": ([KEYED, keyed(*range(6)), keyed(0, 4, 5)], []),
    "compacted head": ([KEYED, keyed(*range(6)), keyed(1, 3, 4, 5)], []),
    "keyed, not compacted": ([KEYED, keyed(*range(6)), keyed(0, 1, 3, 4, 5)], [2]),
    "share consumer": ([SENT, LIVE, whole(*same(read, *HOLE), SHARED)], []),
    "share consumer alone": ([SENT, whole(*same(read, *HOLE), SHARED)], UNDECIDED),
    "consumer's lines missing": (
        [SENT, whole(*same(read, *HOLE), event("records_consumed", count=5))],
        UNDECIDED,
    ),
    "consumer's lines complete": (
        [SENT, whole(*same(read, *HOLE), event("records_consumed", count=4))],
        [2],
    ),
    "end below acknowledgements": ([SENT, final(0, 1, 2, end=3)], [3, 4]),
    "end below reads": ([SENT, LIVE, final(0, 1, 2, end=3)], [3, 4]),
    "empty partition": ([SENT, LIVE, final(end=0)], [0, 1, 2, 3, 4]),
    "kcat stops early": ([SENT, LIVE, same(kcat, 0, 1, 2)], []),
    "end of a live kcat": ([SENT, [*same(kcat, 0, 1, 2), reached_end(3, exits=False)]], UNDECIDED),
    "end moves up": ([SENT, final(0, 1, 2, end=3), final(*ALL)], []),
    "second run": ([SENT, later(SENT), final(*ALL)], [0, 1, 2, 3, 4]),
    "second run without times": ([untimed(SENT), untimed(SENT), final(*ALL)], UNDECIDED),
    "second acknowledgement, unread": (
        [whole(*same(acked, 0, 1, 2), acked(3, 2)), same(kcat, 0, 1)],
        [2],
    ),
    "producer's lines missing": (
        [[*SENT, event("tool_data", sent=6, acked=6)], LIVE],
        UNDECIDED,
    ),
    "rotated producer log": (
        [
            [START, *same(acked, 0, 1, 2)],
            [*same(acked, 3, 4), STOP, event("tool_data", sent=5, acked=5)],
            LIVE,
        ],
        [],
    ),
    "quoted objects": ([[*SENT, 'INFO sent {"id": 1, "payload": "x"} {"a": b}'], LIVE], []),
}


@pytest.mark.parametrize("is_one_file", [False, True], ids=["files", "one file"])
@pytest.mark.parametrize("name", ANY_LAYOUT)
def test_logs_in_one_file_or_in_several(tmp_path, name, is_one_file):
    files, expected = ANY_LAYOUT[name]
    if is_one_file:
        files = [[line for lines in files for line in lines]]

    assert outcome(tmp_path, files) == expected


EARLY = final(0, 1, 2, end=3)
ONE_LAYOUT = {
    "kcat before the producer's end": ([[*SENT[:5], *EARLY, *SENT[5:]]], UNDECIDED),
    "kcat before the live consumer": ([[*SENT[:5], *EARLY, *SENT[5:], *LIVE]], []),
    "end of unknown order": ([SENT, EARLY, LIVE], UNDECIDED),
    "two ends of unknown order": ([SENT, final(*ALL), EARLY], UNDECIDED),
    "two ends in order": ([[*SENT, *final(*ALL), *EARLY]], [3, 4]),
    "stderr in its own file": ([SENT, same(kcat, 0, 1, 2), [reached_end(3)]], [3, 4]),
    "copy of a file": ([SENT, SENT, LIVE], []),
    "repeated in a file": ([[*SENT, *SENT], LIVE], UNDECIDED),
    "containers": ([interleaved(p=SENT, a=LIVE, b=whole(*same(read, 3, 4)))], []),
    "containers with a gap": ([interleaved(p=SENT, a=LIVE, b=final(*HOLE))], [2]),
}


@pytest.mark.parametrize("name", ONE_LAYOUT)
def test_logs_whose_layout_matters(tmp_path, name):
    files, expected = ONE_LAYOUT[name]

    assert outcome(tmp_path, files) == expected

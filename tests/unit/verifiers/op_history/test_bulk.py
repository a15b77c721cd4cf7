"""Reading in bulk gives the rows, errors and line numbers of reading line by line."""

import json
import random

import pytest

from verifiers.op_history import bulk, splits
from verifiers.op_history.parser import Parser

KEYS = {
    "integers": lambda n: n,
    "negative": lambda n: n - 2,
    "names": lambda n: f"orders-{n}",
    "two numbers": lambda n: f"t{n}-{n}",
    "letters": lambda n: "abcé"[n],
}


def history(seed, key=KEYS["integers"], ops=300):
    """Return the lines of a valid history, with every kind of event."""
    draws, events, running = random.Random(seed), [], {}
    while len(events) < 2 * ops:
        process, event = draws.randrange(4), {"index": len(events) * 3}
        if draws.random() < 0.9:
            event["time"] = 1_700_000_000_000_000_000 + len(events)
        if draws.random() < 0.02:
            event |= {"process": "nemesis", "type": "info", "f": "kill", "value": [1]}
        elif draws.random() < 0.02:
            event |= {"process": process, "type": "ok", "f": "debug-topic-partitions"}
        elif process in running:
            event |= {"process": process, **completion(draws, running.pop(process), key)}
        else:
            running[process] = draws.choices(["send", "poll", "txn", "assign"], [9, 4, 4, 1])[0]
            asked = [key(0)] if running[process] == "assign" else []
            event |= {"process": process, "type": "invoke", "f": running[process], "value": asked}
        events.append(event)
    return [json.dumps(event, ensure_ascii=False).encode() for event in events]


def completion(draws, f, key):
    number = draws.choice([0, 7, 2**63 - 1, draws.randrange(10**9)])
    send = ["send", key(draws.randrange(4)), draws.choice([[5, number], [None, number], number])]
    keys = draws.sample(range(4), draws.randrange(3))
    poll = ["poll", {str(key(n)): [[number, n], [3, 4]][: draws.randrange(1, 3)] for n in keys}]
    value = {"send": [send], "poll": [poll], "txn": [send, poll], "assign": [key(1)]}[f]
    extras = [{}, {"rebalance-log": []}, {"rebalance-log": [{"keys": [key(2)]}]}, {"error": "e1"}]
    (extra,) = draws.choices(extras, [20, 5, 1, 1])
    kind = draws.choices(["ok", "info", "fail"], [10, 1, 1])[0]
    return {"type": kind, "f": f, "value": value, **extra}


@pytest.fixture
def compare(tmp_path, monkeypatch):
    """Assert that both ways agree. Return the summary, and how many lines were parsed singly."""
    monkeypatch.setattr(bulk, "MIN_LINES", 1)
    monkeypatch.setattr(bulk, "MIN_REPEATS", 1)
    monkeypatch.setattr(splits, "_BLOCK_BYTES", 30_000)
    parsed, parse_line = [], Parser._parse_line
    monkeypatch.setattr(
        Parser, "_parse_line", lambda self, line: (parsed.append(line), parse_line(self, line))
    )

    def read(split, *, exact):
        rows = []

        def write(kind, batch):
            rows.extend({**row, "file": kind} for row in batch.to_pylist())

        *others, last = splits._parse_split(split, write, exact=exact)
        rows += [row for batch in others for row in batch.to_pylist()]
        summary = json.loads(last["error"][0].as_py())
        unordered = {
            name: sorted(summary.get(name, ()), key=str) for name in ("counts", "suspects")
        }
        return sorted(map(str, rows)), summary | unordered

    def both_ways(lines, begin=0):
        path = tmp_path / "history.jsonl"
        path.write_bytes(b"\n".join(lines))
        end = path.stat().st_size
        split = {"run": 0, "split": 0, "path": str(path), "begin": begin, "end": end, "last": True}
        expected = read(split, exact=True)
        parsed.clear()
        assert read(split, exact=False) == expected
        return expected[1], len(set(parsed) & set(lines))

    return both_ways


@pytest.mark.parametrize("begin", [0, 999])
@pytest.mark.parametrize("keys", KEYS)
def test_a_valid_history_has_the_same_rows(compare, keys, begin):
    summary, _ = compare(history(1, KEYS[keys]), begin)
    assert summary["problem_count"] == 0


@pytest.mark.parametrize("keys", ["integers", "names", "letters"])
def test_most_lines_of_a_long_history_are_not_parsed_singly(compare, monkeypatch, keys):
    monkeypatch.setattr(splits, "_BLOCK_BYTES", 1 << 20)
    lines = history(2, KEYS[keys], ops=2_000)
    assert compare(lines)[1] < len(lines) / 2


def sends(*replaced):
    """Return 40 sends of one process, with a replacement in each of the last 40 lines."""
    lines = [
        b'{"index":%d,"process":1,"type":"%s","f":"txn","value":[["send",2,[%d,55]],'
        b'["poll",{"6":[[8,9]],"7":[]}]]}' % (n, b"ok" if n % 2 else b"invoke", n)
        for n in range(80)
    ]
    return [line.replace(*replaced) if 40 <= n < 70 else line for n, line in enumerate(lines)]


@pytest.mark.parametrize(
    ("old", "new", "is_valid"),
    [
        (b"55]", b"055]", False),
        (b"55]", b"9223372036854775808]", False),
        (b"55]", b"99999999999999999999999]", False),
        (b"55]", b"5.5]", False),
        (b"55]", b"\0]", False),
        (b"55]", b"-55]", True),
        (b'"send",2', b'"send",-0', True),
        (b'"send",2', b'"send","\\u00322"', True),
        (b'"send",2', b'"send","2"', True),
        (b'"7"', b'"6"', True),
        (b'"6"', b'"06"', True),
        (b'"process":1', b'"process":-1', True),
        (b'"process":1', b'"process":1,"time":"soon"', False),
        (b'"index":5', b'"index":3', False),
        (b'"ok"', b'"invoke"', False),
        (b'"invoke","f":"txn"', b'"invoke","f":"poll"', False),
        (b'"ok","f":"txn"', b'"ok","f":"debug-topic-partitions"', False),
    ],
)
def test_a_line_that_only_resembles_the_others_is_read_as_the_parser_reads_it(
    compare, old, new, is_valid
):
    summary, _ = compare(sends(old, new))
    assert (summary["problem_count"] == 0) == is_valid


@pytest.mark.parametrize("seed", range(40))
def test_a_damaged_history_has_the_same_errors(compare, seed):
    lines, draws = history(seed, ops=150), random.Random(seed)
    at = draws.randrange(len(lines))
    line, place = lines[at], draws.randrange(len(lines[at]))
    changed = line[:place] + draws.choice([b"", b"0", b"9", b"-", b'"']) + line[place + 1 :]
    lines[at : at + 1] = draws.choice([[], [line, line], [b"", line], [changed], [changed]])
    assert compare(lines)[0]["lines"] == len(lines)

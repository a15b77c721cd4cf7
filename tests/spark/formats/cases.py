"""Inputs in other formats than JSON lines, each with its verdict and anomaly counts."""

import gzip
import json
from pathlib import Path

from tests.tool_logs import REBALANCE, START, acked, event, failed, kcat, read, same, whole
from verifiers.op_history.formats.edn import read_edn
from verifiers.op_history.formats.origin import ToolLogs

HERE = Path(__file__).parent
EDN = (HERE / "history.edn").read_text()
OPS = [{**op, "index": None} for _, op in read_edn(EDN.splitlines())]
NEMESIS = '{:process :nemesis, :type :info, :f :kill, :value #{#object[a.B 0x1f "x"] 1/2 \\]}}'

FILES = {
    "edn sample": (EDN.encode(), "VALID", {}),
    "tools sample": ((HERE / "tools-verifiable.jsonl").read_bytes(), "INVALID", {"lost-write": 1}),
    "edn vector": (
        f"; test\n[{EDN.replace('{:index', '#jepsen.history.Op{:index')}{NEMESIS}]".encode(),
        "VALID",
        {},
    ),
    "edn gzip": (gzip.compress(EDN.replace("\n", "\r\n").encode("utf-8-sig")), "VALID", {}),
    "json array": (json.dumps(OPS, indent=2).encode(), "VALID", {}),
    "no index": ("\n".join(map(json.dumps, OPS)).encode(), "VALID", {}),
    "bad edn": (b";\n\n\n{:type :ok,\n :process 7, :f :poll, :value []}", "UNKNOWN", {}),
} | {
    f"log {name}": ((HERE / f"log-{name}.txt").read_bytes(), verdict, anomalies)
    for name, verdict, anomalies in (
        ("vanished", "INVALID", {"lost-write": 1}),
        ("rerun", "INVALID", {"lost-write": 5, "inconsistent-offsets": 5}),
        ("tail", "INVALID", {"lost-write": 2}),
        ("one-offset", "INVALID", {"lost-write": 1, "unseen": 1}),
        ("lines-missing", "UNKNOWN", {}),
        ("null-key", "VALID", {}),
        ("share", "VALID", {}),
        ("prefixed", "VALID", {}),
    )
}

FOUR = whole(*same(acked, 0, 1, 2, 3))
ALL_READ = same(read, 0, 1, 2, 3)
KEYED = whole(*(acked(n, n, key=str(n % 2)) for n in range(6)))
LOGS = {
    "kcat": ([FOUR], [same(kcat, 0, 1, 2, 3)], "VALID", {}),
    "read again": ([FOUR], [whole(*ALL_READ[:3], REBALANCE, *ALL_READ[1:])], "VALID", {}),
    "equal producers": (
        [whole(acked(0, 0), acked(1, 3)), whole(acked(0, 1), acked(1, 2))],
        [[read(0, 0), read(0, 1)], [read(1, 2), read(1, 3)]],
        "VALID",
        {},
    ),
    "failed but written": (
        [whole(acked(0, 0), failed(1), failed(2), acked(3, 1))],
        [[read(0, 0), read(3, 1), read(1, 2)]],
        "VALID",
        {},
    ),
    "missing tail": ([FOUR], [[*ALL_READ[:3], ALL_READ[3][:40]]], "UNKNOWN", {"unseen": 1}),
    "missing head": ([FOUR], [whole(*ALL_READ[2:])], "UNKNOWN", {"unseen": 2}),
    "missing member": (
        [FOUR],
        [whole(ALL_READ[0], REBALANCE, ALL_READ[3])],
        "UNKNOWN",
        {"unseen": 2},
    ),
    "damaged line": (
        [FOUR],
        [[ALL_READ[0], ALL_READ[1][:40], *ALL_READ[2:]]],
        "UNKNOWN",
        {"unseen": 1},
    ),
    "not verbose": ([FOUR], [whole(event("records_consumed", count=4))], "UNKNOWN", {"unseen": 4}),
    "killed producer": ([[START, *same(acked, 0, 1)]], [ALL_READ], "UNKNOWN", {}),
    "earlier run": (
        [whole(acked(0, 2), acked(1, 3))],
        [[read(0, 0), read(1, 1), read(0, 2), read(1, 3)]],
        "UNKNOWN",
        {},
    ),
    "compacted": (
        [KEYED],
        [[read(n, n, key=str(n % 2)) for n in (0, 4, 5)]],
        "UNKNOWN",
        {"unseen": 3},
    ),
    "lost with keys": (
        [KEYED],
        [[read(n, n, key=str(n % 2)) for n in (0, 1, 3, 4, 5)]],
        "INVALID",
        {"lost-write": 1},
    ),
    "overwritten": (
        [whole(*same(acked, 0, 1, 2, 3), acked(4, 1), acked(5, 2))],
        [[read(0, 0), read(4, 1), read(5, 2)]],
        "INVALID",
        {"lost-write": 2, "inconsistent-offsets": 2, "unseen": 1},
    ),
    "overwritten after a read": (
        [whole(*same(acked, 0, 1, 2), acked(3, 2))],
        [whole(*ALL_READ[:3]), [*same(kcat, 0, 1), kcat(3, 2)]],
        "INVALID",
        {"lost-write": 1, "inconsistent-offsets": 1},
    ),
    "written twice": ([FOUR], [[*ALL_READ, read(1, 4)]], "INVALID", {"duplicate": 1}),
    "never sent": ([FOUR], [[*ALL_READ, read(99, 4)]], "INVALID", {"phantom": 1}),
    "reordered": (
        [whole(acked("7.0", 0), acked("7.2", 1), acked("7.1", 2))],
        [[read("7.0", 0), read("7.2", 1), read("7.1", 2)]],
        "INVALID",
        {"nonmonotonic-send": 1},
    ),
    "delivered out of order": (
        [FOUR],
        [whole(*same(read, 0, 2, 1, 3))],
        "INVALID",
        {"nonmonotonic-poll": 1},
    ),
}


def write_inputs(folder):
    def written(stem, files):
        paths = tuple(folder / f"{stem}-{number}.log" for number in range(len(files)))
        for path, lines in zip(paths, files, strict=True):
            path.write_text("\n".join(lines))
        return paths

    for name, (content, *_) in FILES.items():
        (folder / name).write_bytes(content)
    return {name: folder / name for name in FILES} | {
        name: ToolLogs(produced=written(f"{name}-p", sent), consumed=written(f"{name}-c", polled))
        for name, (sent, polled, *_) in LOGS.items()
    }

"""`bench power --set clients` drives another checkout, stores its trials, and reports them."""

import json

import pytest

from harness.core.errors import UsageError
from tests.bench import _power_clients, power
from tests.bench._client_bugs import CLIENT_BUGS
from tests.bench._power_page import markers

BEGIN, END = markers("client bugs")
BUG = "kafka-python-2628"
HELD_OUT = next(bug.id for bug in CLIENT_BUGS.values() if bug.is_held_out)
PRODUCT = """
import json, pathlib, signal, sys
words = sys.argv[1:]
if words[0] == "search":
    with open("calls", "a") as calls:
        print(*words[:-2], file=calls)
    offset = json.loads(pathlib.Path("repeats.json").read_text())[words[2]]
    if offset is None:
        sys.exit(4)
    import pyarrow, pyarrow.parquet
    repeat = {"forbidden_kinds": ["committed"]}
    run = pathlib.Path(words[-1], "run")
    (run / "anomalies").mkdir(parents=True)
    rows = [{"anomaly": "consume-repeat", "kind": "committed", "offset": offset}]
    pyarrow.parquet.write_table(pyarrow.Table.from_pylist(rows), run / "anomalies" / "1.parquet")
    signal.signal(signal.SIGINT, lambda *_: sys.exit(130))
    verdict = {"verdict": "INVALID", "faults": [{"proven": offset >= 0}]}
    (run / "draft").write_text(json.dumps(verdict | {"anomalies": {"consume-repeat": repeat}}))
    (run / "draft").rename(run / "verdict.json")
    if offset == 0:
        signal.pause()
    sys.exit(1)
"""
"""Stands in for a checkout whose search repeats records from an offset.

With 0 it continues until it is interrupted. With -1 it confirms no fault, and with None it fails.
"""


@pytest.fixture
def bench(tmp_path, capsys, monkeypatch):
    for build in ("ensure_broker_image", "ensure_client"):
        monkeypatch.setattr(_power_clients, build, lambda *_, say: None)
    (tmp_path / "kafka_chaos").mkdir()
    (tmp_path / "kafka_chaos" / "__init__.py").touch()
    (tmp_path / "kafka_chaos" / "__main__.py").write_text(PRODUCT)

    def run(affected, fixed, *flags):
        repeats = {"kafka-python:2.2.7": affected, "kafka-python:2.2.9": fixed}
        (tmp_path / "repeats.json").write_text(json.dumps(repeats))
        code = power.run_trials(
            ["--bug", BUG, "--checkout", str(tmp_path), "--store", str(tmp_path), "--json", *flags]
        )
        printed = capsys.readouterr()
        (tmp_path / "console").write_text(printed.err)
        outcome = json.loads(printed.out)["bugs"][0]["outcome"]
        return code, outcome, (tmp_path / "calls").read_text().splitlines()

    return run


@pytest.mark.parametrize(
    ("affected", "fixed", "expected"),
    [
        (0, 7, (0, "found", 2)),
        (0, 0, (0, "also fixed", 2)),
        (7, 7, (0, "other", 1)),
        (None, 7, (1, "not measured", 1)),
        (-1, 7, (1, "not measured", 1)),
        (0, None, (1, "unconfirmed", 2)),
    ],
)
def test_the_fixed_release_runs_only_after_a_find_and_must_not_show_it(
    bench, affected, fixed, expected
):
    code, outcome, calls = bench(affected, fixed)

    assert (code, outcome, len(calls)) == expected


def test_a_resumed_bench_runs_only_the_missing_trials_and_writes_the_page(bench, tmp_path):
    page = tmp_path / "page.md"
    page.write_text(f"before\n{BEGIN}\nold\n{END}\nafter\n")
    bench(0, 7, "--fixed-trials", "0")
    with (tmp_path / "clients.jsonl").open("a") as trials:
        trials.write('{"bug": "cut off')

    _, outcome, calls = bench(0, 7, "--resume", "--page", str(page))

    assert outcome == "found"
    assert calls == [
        f"search --client kafka-python:{release} --budget 300s --seed 1"
        for release in ("2.2.7", "2.2.9")
    ]
    text = page.read_text()
    assert text.startswith(f"before\n{BEGIN}\n\n**The 24 known bugs have not been measured.**")
    assert "For comparison" not in text
    console = " ".join((tmp_path / "console").read_text().split())
    assert "For comparison, commit unknown found 1 of 24 known bugs." in console
    assert "This is incomplete: 23 have no result yet." in console
    assert "| Not measured | 23 |" in console
    assert text.endswith(f"{END}\nafter\n")
    assert str(tmp_path) not in (tmp_path / "clients.jsonl").read_text()


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        (["--bug", HELD_OUT], "is held out: add --held-out"),
        (["--bug", BUG, "--held-out"], "is not held out"),
        (["--bug", "KAFKA-1"], "has no KAFKA-1"),
    ],
)
def test_a_bug_that_must_not_run_is_refused(tmp_path, flags, message):
    with pytest.raises(UsageError, match=message):
        power.run_trials(["--set", "clients", "--store", str(tmp_path), *flags])

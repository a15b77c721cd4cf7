"""The readers of EDN, JSON arrays and tool logs. tests/spark/formats has their verdicts."""

import gzip
from random import Random

import pytest
from typer.testing import CliRunner

from harness.core.errors import UsageError
from kafka_chaos.campaigns.shared.stored_runs import history_or_run
from kafka_chaos.cli.main import app
from kafka_chaos.cli.verify import PathResult
from tests.spark.formats.cases import FILES, LOGS
from verifiers.op_history.formats.converter import convert
from verifiers.op_history.formats.edn import read_edn
from verifiers.op_history.formats.origin import ToolLogs
from verifiers.op_history.formats.source import Unreadable
from verifiers.op_history.parser import Parser

SAMPLES = {name: content for name, (content, *_) in FILES.items()} | {
    name: "\n".join(line for file in (*sent, *polled) for line in file).encode()
    for name, (sent, polled, *_) in LOGS.items()
}
PIECES = [*(bytes([byte]) for byte in b'[]{}()"\\#^;:,-9\n\x1b\xff'), b"#_", b"null", b"9" * 30]


def test_edn_values_and_their_lines():
    text = '[{:a 1N, :b 2.5M #_ :x ; }\n :c #{\\a}, 4 "x\ny\\u00f6"}\n#a.B{:d (nil 1/2 -3 \\})}]'

    assert list(read_edn(text.splitlines(keepends=True))) == [
        (1, {"a": 1, "b": 2.5, "c": ["a"], "4": "x\nyö"}),
        (4, {"d": [None, "1/2", -3, "}"]}),
    ]


@pytest.mark.parametrize(
    ("content", "line", "message"),
    [
        (b"{:a 1}\n{:a [1\n 2", 2, "never closed"),
        (b'[{"process": 1},\n\n {"process": ]', 3, "is not JSON"),
        (b'x\n{"name":"record_data","topic":"t","partition":0}', 2, '"offset"'),
        pytest.param(
            gzip.compress(b"{:a 1}\n" * 99)[:-9], None, "damaged gzip", id="truncated gzip"
        ),
        (b"PK\x03\x04\x00", None, "binary file"),
    ],
)
def test_an_error_names_the_users_line(tmp_path, content, line, message):
    (path := tmp_path / "input").write_bytes(content)

    with pytest.raises(Unreadable, match=message) as raised:
        convert(path, tmp_path / "output")

    assert raised.value.problem.line == line


def test_swapped_logs_are_rejected(tmp_path):
    (path := tmp_path / "c.log").write_text("\n".join(LOGS["kcat"][1][0]))

    with pytest.raises(Unreadable, match="pass it with --consumed"):
        convert(ToolLogs(produced=(path,), consumed=()), tmp_path / "output")


@pytest.mark.nightly
@pytest.mark.parametrize("name", SAMPLES)
def test_damaged_input_gives_a_history_or_a_printable_error(tmp_path, name):
    random = Random(name)
    path, output = tmp_path / "input", tmp_path / "output"
    for _ in range(40):
        content = bytearray(SAMPLES[name])
        for _ in range(random.randrange(3)):
            at = random.randrange(len(content))
            content[at : at + random.randrange(4)] = random.choice(PIECES)
        cut = content[: random.randrange(len(content))]
        path.write_bytes(random.choice([content, content, cut, random.randbytes(30)]))
        try:
            origin = convert(path, output)
        except Unreadable as error:
            messages = [error.problem.words]
        else:
            parser = Parser(first=True, last=True)
            parser.feed((output if origin else path).read_bytes().split(b"\n"))
            parser.finish()
            messages = [message for _, message in parser.summary()["problems"]]
            assert not (messages and origin and origin.is_tool_logs)
        assert not any(min(message) < " " for message in messages)


def test_a_jepsen_store_resolves_to_its_history(tmp_path):
    for test in ("1", "2"):
        (tmp_path / "kafka" / test).mkdir(parents=True)
        (tmp_path / "kafka" / test / "history.edn").touch()

    assert history_or_run(tmp_path / "kafka/1") == tmp_path / "kafka/1/history.edn"
    with pytest.raises(UsageError, match="several Jepsen tests"):
        history_or_run(tmp_path)
    (tmp_path / "latest").symlink_to("kafka/2")
    assert history_or_run(tmp_path) == tmp_path / "latest/history.edn"


def test_one_flag_takes_several_files(monkeypatch):
    calls = []

    def verify_paths(paths, *, produced, consumed, **_):
        calls.append((paths, produced, consumed))
        return [PathResult(document={}, code=0)]

    monkeypatch.setattr("kafka_chaos.cli.verify.verify_paths", verify_paths)
    arguments = ["verify", "h", "--produced", "a", "b", "--exact", "--consumed=c", "d"]

    assert CliRunner().invoke(app, arguments).exit_code == 0
    assert calls == [(["h"], ["a", "b"], ["c", "d"])]

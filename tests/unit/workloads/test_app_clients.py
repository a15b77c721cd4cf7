"""The ids of a program's inputs, the feed and dump commands, and what the run waits for."""

import json
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.app_records.render import Renderer
from harness.app_records.templates import stored_record
from harness.core.app.formats import DEFAULT_RECORD, AppFormats, InputFormat
from harness.core.app.model import DUMP, FEED, VANISHED, AppSpec, id_of, values_of_ids
from harness.core.errors import UsageError
from harness.core.op import OpType, value_of
from harness.core.wait import wait_until
from harness.history.format import SEND_TYPES, read_frames
from harness.history.sends import SendRecorder
from harness.run.app.ledger import Ledger
from workloads.clients.app_feeder import Feeder, FeederSettings
from workloads.clients.app_observer import Dump, ObserverSettings, OutputRecorder
from workloads.clients.control import Control

RUN = "0123456789abcdef"
CLIENT = {"run_id": RUN, "seed": 1, "bootstrap": "unused"}


def value(sequence):
    return value_of(1, sequence)


def token(sequence):
    return id_of(RUN, value(sequence))


def renderer(record):
    return Renderer(AppFormats(inputs={"in": InputFormat(record=record)}), "in", RUN)


def feeder_settings(folder, command=""):
    return FeederSettings(
        **CLIENT,
        process=1,
        history=str(folder / "feeder"),
        topic=FEED,
        partitions=2,
        record_size_bytes=100,
        app_formats={"inputs": {FEED: {}}},
        command=command,
        cwd=str(folder),
    )


def observer_settings(folder, **more):
    history = str(folder / "observer")
    return ObserverSettings(
        **CLIENT, process=400, history=history, topic="", outputs=[DUMP], stall_s=1, **more
    )


def rows(history, table):
    batches = (batch for _, batch in read_frames(Path(history)))
    return [row for b in batches if b.schema.metadata[b"table"] == table for row in b.to_pylist()]


@pytest.mark.parametrize(
    ("content", "expected"),
    [
        (f'{{"a": {{"b": "{token(7)}"}}}}', [7]),
        (f"\x00\x01{token(7)}{token(8)}9", [7, 8]),
        (f"{token(7).upper()},{token(7)}", [7]),
        (id_of("f" * 16, value(7)), []),
        (token(7)[:-1], []),
    ],
)
def test_an_id_is_found_anywhere_but_only_in_its_own_run(content, expected):
    assert values_of_ids(content.encode(), RUN) == list(map(value, expected))


def test_a_template_keeps_all_other_braces():
    record = renderer(stored_record('{"o": {"id": "{id}"}, "k": {key}}', is_line=False))

    assert json.loads(record(value(9)).value) == {"o": {"id": token(9)}, "k": 2}


def test_a_function_is_stored_as_text_and_encodes_the_records():
    stored = stored_record(lambda id_, key: b"\0" + f"{key}:{id_}".encode(), is_line=False)

    assert stored_record(stored, is_line=False) == stored
    assert renderer(stored)(value(9)).value == f"\x002:{token(9)}".encode()


@pytest.mark.parametrize(
    ("record", "message"),
    [
        ("@/no/such/file", "cannot be read|There is no"),
        ("{id}\n{key}", "must be one line"),
        ("{id}" + "x" * 900_000, "more than 900,000 bytes"),
        (lambda id_, key: key.encode(), "contain the id unchanged"),
        (lambda id_, key: id_, "must return bytes"),
    ],
    ids=range(5),
)
def test_an_unusable_record_is_rejected(record, message):
    with pytest.raises(UsageError, match=message):
        stored_record(record, is_line=True)


def test_a_changed_input_is_a_damaged_record():
    record, decode = renderer(DEFAULT_RECORD)(value(3)).value, renderer(DEFAULT_RECORD).decode

    assert decode(record, "in") == (value(3), None)
    assert decode(record + b" ", "in") == (value(3), "checksum")
    assert decode(b"{}", "in") == (None, "format")


def test_an_id_is_found_in_the_key_the_value_and_the_headers(tmp_path):
    recorder = OutputRecorder(settings := observer_settings(tmp_path))
    parts = {
        "key": token(1).encode(),
        "value": token(2).encode(),
        "topic": "out",
        "partition": 0,
        "offset": 0,
        "headers": [("empty", None), ("cause", token(3).encode())],
    }

    recorder.polled(
        0, [SimpleNamespace(**{n: lambda part=part: part for n, part in parts.items()})]
    )
    recorder.close()

    assert [row["ids"] for row in rows(settings.history, b"output")] == [[*map(value, (1, 2, 3))]]


def test_only_the_ids_that_a_feed_prints_are_acknowledged(tmp_path):
    settings = feeder_settings(tmp_path, "tee stored | sed -n '1p;3p'")
    feeder = Feeder(settings)

    feeder.send(3)
    feeder.finish(Control())

    outcomes = {row["value"]: SEND_TYPES[row["type"]] for row in rows(settings.history, b"send")}
    assert outcomes == {value(0): OpType.OK, value(1): OpType.INFO, value(2): OpType.OK}
    assert values_of_ids((tmp_path / "stored").read_bytes()) == [*map(value, range(3))]


def test_a_feed_that_exits_is_noticed(tmp_path):
    feeder = Feeder(feeder_settings(tmp_path, "exit 1"))
    feeder.send(1)

    wait_until(lambda: feeder.poll(0.05) or feeder.has_ended, timeout_s=60, what="its exit")

    feeder.finish(Control())
    assert [SEND_TYPES[row["type"]] for row in rows(tmp_path / "feeder", b"send")] == [OpType.INFO]


@pytest.mark.parametrize(
    ("ending", "problem", "count"),
    [("true", "", 3), ("echo locked >&2; exit 5", "The dump command exited with 5: locked", 0)],
)
def test_the_final_dump_counts_only_if_its_command_succeeds(tmp_path, ending, problem, count):
    command = f"echo id; echo {token(1)}; echo {token(1)}; {ending}"
    recorder = OutputRecorder(own := observer_settings(tmp_path, command=command, is_final=True))

    assert Dump(own, recorder).record(Control()) == problem
    recorder.close()

    found = [row["ids"] for row in rows(own.history, b"output")]
    assert found == [[], [value(1)], [value(1)]][:count]


def test_ids_have_vanished_only_if_a_complete_dump_lacks_them(tmp_path):
    table, own = tmp_path / "table", observer_settings(tmp_path, command=f"cat {tmp_path}/table")
    dump, counts = Dump(own, recorder := OutputRecorder(own)), []
    for sequences in ((1, 2), None, (2,), (1, 2)):
        table.unlink(missing_ok=True)
        if sequences:
            table.write_text("\n".join(map(token, sequences)))
        dump.record(Control())
        counts.append(dump.vanished)
    recorder.close()

    first, *_, gone = rows(own.history, b"output")
    assert counts == [0, 0, 1, 0]
    assert (gone["topic"], gone["ids"]) == (VANISHED, [value(1)])
    assert 0 < gone["offset"] < first["time_ns"] < gone["time_ns"]


@pytest.mark.parametrize(
    ("command", "problem"),
    [
        ("(echo refused >&2; exit 2) | cat", "Its command printed: warning refused"),
        ("(exit 2) | cat", "The dump command exited with 2: warning"),
        ("true", ""),
    ],
)
def test_a_dump_that_lacks_earlier_ids_counts_only_if_nothing_failed(tmp_path, command, problem):
    def dump_of(folder, text, **more):
        folder.mkdir()
        own = observer_settings(folder, command=f"echo warning >&2; {text}", **more)
        return Dump(own, recorder := OutputRecorder(own)), recorder

    live, recorder = dump_of(tmp_path / "live", f"echo {token(1)}")
    live.record(Control())
    recorder.close()
    final, recorder = dump_of(
        tmp_path / "final",
        command,
        is_final=True,
        usual_error_lines=live.usual_error_lines,
        earlier_history=str(tmp_path / "live" / "observer"),
    )

    assert final.record(Control(), is_last_try=False)
    assert final.record(Control()).partition("had before. ")[2] == problem
    recorder.close()


@pytest.fixture
def run(tmp_path):
    """A ledger of eight acknowledged inputs with two keys, and a way to write outputs."""
    sends = feeder_settings(tmp_path).begin_sends(SendRecorder)
    sends.pending.add(sends.reserve()[:8], 1)
    for sequence in range(8):
        sends.completed(value(sequence), OpType.OK, partition=sequence // 4)
    sends.close(used=8)
    recorder = OutputRecorder(observer_settings(tmp_path))
    ledger = Ledger(AppSpec(input=FEED, outputs=("out",), partitions=2))
    ledger.follow([tmp_path / "feeder", tmp_path / "observer"])

    def arrive(*sequences):
        recorder.output(("out", 0, 0), list(map(value, sequences)), None, None)
        recorder.flush()
        ledger.refresh()

    yield ledger, arrive
    recorder.close()


def test_the_run_waits_for_inputs_that_are_not_reached_and_knows_the_overtaken(run):
    ledger, arrive = run

    arrive(0, 1)
    assert (ledger.waiting, ledger.unreached(), len(ledger.overtaken())) == (6, 6, 0)
    assert ledger.active_since(0) == [True, False]
    arrive(3, 4)
    assert (ledger.waiting, ledger.unreached(), len(ledger.overtaken())) == (4, 3, 1)
    assert ledger.processed_since(0) == [True, True]


def test_a_replay_is_progress_and_a_loop_is_not(run):
    ledger, arrive = run
    arrive(0)
    ledger.await_acknowledged()
    begin_ns = ledger.progress_ns

    arrive(0)
    replayed_ns = ledger.progress_ns
    arrive(0)

    assert begin_ns < replayed_ns == ledger.progress_ns

"""Builds the class data archive of Spark's JVM by verifying three small histories.

`python -m verifiers.verdict.warm_up` builds the archive and prints its path.
"""

import json
import os
import subprocess
import sys
import tempfile
from contextlib import closing
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq
from pyspark import SparkContext
from pyspark.sql.pandas.types import to_arrow_schema

from harness.core.errors import EnvironmentBroken
from harness.core.op import value_of
from harness.host.java import find_java
from harness.journals.app import APP_EVENTS, AppAwaited, AppReady, OutputsRead
from verifiers.run_folder.schema import HISTORY_SCHEMAS
from verifiers.spark.session import TINY_ROWS, archive_of, open_session
from verifiers.verdict.job import verify

_DUMP_S = 120
_TOPIC = "warm-up"
_MIN_SENDS = 8


def make_archive() -> Path:
    """Return the class archive for this machine's Java, building it if necessary.

    Building stops the process's only JVM, so nothing can be verified in this process afterwards.
    Raises EnvironmentBroken if there is no Java or the JVM wrote no archive.
    """
    archive = archive_of(find_java().program)
    if archive.is_file():
        return archive
    # Another process may be building one too. The last to finish wins.
    draft = archive.with_name(f"{archive.name}.{os.getpid()}")
    try:
        with tempfile.TemporaryDirectory(prefix="kafka-chaos-warm-up-") as folder:
            open_session(archive_to=draft)
            # Spark interprets the plans of the tiny run and compiles those of the small one.
            for name, sent in (("tiny", _MIN_SENDS), ("small", TINY_ROWS)):
                verify(write_run(Path(folder, name), sent=sent))
            verify(write_run(Path(folder, "program"), sent=TINY_ROWS, has_program=True))
            _end_jvm()
        if not draft.is_file() or draft.stat().st_size == 0:
            raise EnvironmentBroken(
                f"The JVM wrote no class archive to {archive.parent}. It needs 200 MB of space."
            )
        draft.replace(archive)
    finally:
        draft.unlink(missing_ok=True)
    return archive


def _end_jvm() -> None:
    context = SparkContext._active_spark_context
    gateway = SparkContext._gateway
    if context is None or gateway is None:
        return
    context.stop()
    gateway.shutdown()
    # The JVM exits and writes its archive when its standard input closes.
    process: subprocess.Popen[bytes] = gateway.proc
    if process.stdin is not None:
        process.stdin.close()
    try:
        process.wait(_DUMP_S)
    except subprocess.TimeoutExpired as error:
        process.kill()
        raise EnvironmentBroken(
            f"The JVM did not write its class archive within {_DUMP_S} s."
        ) from error


def write_run(path: Path, *, sent: int = _MIN_SENDS, has_program: bool = False) -> Path:
    """Write a run with `sent` sends (at least 8) that gives every checker some work.

    With `has_program`, it is that of a program that repeats an input instead, as most of them do.
    """
    sends = [
        _row(n, process=1, op=n, type="ok", offset=n, invoke_ns=n, complete_ns=n + 1)
        for n in range(sent)
    ]
    # The last record is overwritten by a duplicate, and a consumer skips and goes backwards.
    kept = [*range(sent - 1), sent - 1 if has_program else 1]
    final = [
        _row(sequence, process=9, op=0, position=n, offset=n, time_ns=99)
        for n, sequence in enumerate(kept)
    ]
    polls = [
        _row(n, process=2, op=op, position=0, offset=n, time_ns=20 + op)
        for op, n in enumerate((0, 3, 1))
    ]
    events = [{"topic": _TOPIC, "process": 2, "op": 0, "f": "start", "time_ns": 5}]
    rows = {"send": sends, "poll": polls, "final": final, "event": events}
    if has_program:
        rows |= {"poll": [], "output": _outputs([*range(sent), 1])}
    for dataset, schema in HISTORY_SCHEMAS.items():
        folder = path / "history" / dataset
        folder.mkdir(parents=True)
        table = pa.Table.from_pylist(rows.get(dataset, []), to_arrow_schema(schema))
        pq.write_table(table, folder / "0.parquet")
    ends = [
        {"topic": _TOPIC, "partition": 0, "complete": True}
        | {"low": 0, "high": sent + 1, "reached": sent + 1}
    ]
    run = {
        "schema": 1,
        "run": _TOPIC,
        "origin_ns": 0,
        "contract": {"acks": "1"},
        "topics": [{"name": _TOPIC, "partitions": 1, "replication_factor": 1}],
        "state": "complete",
    }
    if has_program:
        run["app"] = {"command": "true", "input": _TOPIC, "outputs": ["out"], "partitions": 1}
        with closing(APP_EVENTS.open(path)) as journal:
            journal.append(AppReady(time_ns=0))
            journal.append(AppAwaited(time_ns=sent, due_ns=sent, outcome="caught-up", still_s=0))
            journal.append(OutputsRead(time_ns=sent, problems=()))
    (path / "history" / "ends.json").write_text(json.dumps(ends), encoding="utf-8")
    (path / "run.json").write_text(json.dumps(run), encoding="utf-8")
    return path


def _outputs(sequences: list[int]) -> list[dict[str, Any]]:
    return [
        {"process": 400 + is_final, "is_final": is_final, "topic": "out", "partition": 0}
        | {"offset": offset, "ids": [value_of(1, sequence)], "time_ns": offset}
        for is_final in (False, True)
        for offset, sequence in enumerate(sequences)
    ]


def _row(sequence: int, **columns: str | int) -> dict[str, Any]:
    return {"topic": _TOPIC, "partition": 0, "value": value_of(1, sequence), **columns}


if __name__ == "__main__":
    sys.stdout.write(f"{make_archive()}\n")

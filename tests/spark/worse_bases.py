"""The runs that `test_worse_runs.py` starts from: stored runs, stories and drawn histories."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

import numpy as np
import pyarrow.compute as pc
import pyarrow.parquet as pq

from harness.core.app.model import DUMP
from harness.history.seal import seal
from tests.spark.drawn import draw_run
from tests.spark.everything import write_everything
from tests.spark.evidence import write_inventory
from tests.spark.ops import Folder
from tests.spark.removal_reference import compacted_run, expiring_run
from tests.spark.stories import STORIES
from tests.spark.test_run_reference import write_together
from tests.stored_runs import DUAL_WRITE, NAMES, unpack
from verifiers.run_folder.retention import compacted_topics, expiring_topics
from verifiers.self_test.injection import INJECTIONS
from verifiers.self_test.run_contents import RunContents
from verifiers.self_test.run_copy import RunCopy, copy_run


@dataclass(frozen=True)
class Base:
    """`write` takes a new folder, writes the run into it, and may raise NotInjectable."""

    name: str
    write: Callable


def workload_of(contents):
    """Return the workload of a run. Stories do not name it."""
    run = contents.run
    signs = {
        "app": run.app,
        "mirror": run.mirror,
        "share_group": run.group and run.group.share,
        "consumer_group": run.group,
        "compacted": compacted_topics(run),
        "retention": expiring_topics(run),
        "transactional": contents.has("txn"),
        "send_poll": True,
    }
    return run.info.workload or next(name for name, sign in signs.items() if sign)


def stored(name, injection=None):
    return _changed(name, partial(_stored, name), injection)


def everything(injection):
    """Return a short run that is VALID but for one injection."""
    return _changed("everything", _everything, injection)


def _stored(name, store):
    if not (folder := store / name).exists():
        unpack(name, store / "archives").rename(folder)
        if (folder / "history" / "raw").is_dir():
            seal(folder)
    return folder


def _everything(store):
    folder = store / "everything"
    return folder if folder.exists() else write_everything(folder)


def _changed(name, source, injection, apply=None):
    def write(path):
        # The bases of one test share their source.
        folder = source(path.parent / "sources")
        copy_run(folder, path, raw=False)
        if injection:
            copy = RunCopy(path, RunContents(folder))
            (apply or INJECTIONS[injection].apply)(copy)
            copy.finish()

    return Base(f"{name} with {injection}" if injection else name, write)


def emptied_table():
    """Return the stored dual write, as a program that recreates its only output at each start."""

    def empty(copy):
        contents = copy.contents
        copy.edit_json("run.json", lambda run: run | {"app": run["app"] | {"required": [[DUMP]]}})
        (kill,) = contents.run.app_faults
        sends, outputs = contents.rows("send"), contents.rows("output")
        early = set(sends.numbers("value")[sends.numbers("invoke_ns") < kill.decided_ns].tolist())
        rows = outputs.table.select(["ids", "is_final"]).to_pylist()
        is_gone = np.array([row["is_final"] and not early.isdisjoint(row["ids"]) for row in rows])
        copy.drop("output", is_gone & outputs.among("topic", DUMP))

    return _changed(DUAL_WRITE, partial(_stored, DUAL_WRITE), "an emptied table", empty)


def story(case):
    def write(path):
        case.write(path)
        write_inventory(path)

    return Base(case.title, write)


def stories():
    """Leave out those that replace frames, which no change of their folder would reach."""
    return [story(case) for case in STORIES if not case.timeline]


def losing_programs():
    return [
        story(case) for case in STORIES if ("forbidden", "") in case.rulings.get("app-missing", ())
    ]


def drawn(seed):
    """Return drawn histories. Those of groups are among the stories."""

    def write(path):
        write_together([draw_run(seed)], path)
        for file in list(path.glob("history/*/0.parquet")):
            _split_by_process(file)
        write_inventory(path)

    removals = (story(generate(seed).story) for generate in (compacted_run, expiring_run))
    return [Base(f"drawn {seed}", write), *removals]


def _split_by_process(file):
    table = pq.read_table(file)
    file.unlink()
    for process in set(table["process"].to_pylist()):
        own = table.filter(pc.field("process") == process)
        pq.write_table(own, file.with_stem(str(process)))


def without_clients():
    def write(path):
        write_inventory(Folder([], meta={"workload": "none"}, ends=[]).write(path))

    return Base("no clients", write)


def injected_runs():
    """Return the stored runs and the short one with each injection that needs no feature."""
    names = [name for name, injection in INJECTIONS.items() if not injection.feature]
    valid = [name for name in NAMES if name.endswith("-valid")]
    return [*map(everything, names)], [stored(run, name) for run in valid for name in names]

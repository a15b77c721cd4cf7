"""A run whose store runs out of room stops, heals and releases its cluster."""

import errno
from collections.abc import Sequence
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.core.errors import NoSpace
from harness.core.support.progress import Progress
from harness.journals.run_dir import Journal, RunDir
from harness.run.context import RunContext
from harness.run.disk_watch import DiskWatch
from harness.run.parts import Closing
from harness.run.runner import Runner
from tests.unit.harness.run import test_runner
from tests.unit.harness.run.test_runner import Execute, Pool, ShortRun

execute = test_runner.execute


@pytest.mark.parametrize("phase", ["start", "faults", "heal", "recover", "final", "stop"])
def test_a_disk_that_fills_in_any_phase_costs_neither_the_heal_nor_the_clean_up(
    execute: Execute, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, phase: str
) -> None:
    done, pool = [], Pool()

    def write(*_: object, **__: object) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    def enter(name: str) -> None:
        if name == phase:
            monkeypatch.setattr(Path, "write_text", write)
            monkeypatch.setattr(Journal, "append", write)
            monkeypatch.setattr("shutil.disk_usage", lambda _: SimpleNamespace(free=0))

    def work(context: RunContext) -> None:
        if phase == "heal":
            context.parts.add(Closing(write))
            context.parts.add(Closing(lambda: done.append("closed")))
        with context.phase("faults"), context.phase("heal"):
            done.append("healed")

    runner = Runner(ShortRun(work), 7, tmp_path, pool=pool, progress=Progress(phase=enter))
    with pytest.raises(NoSpace, match=f"the store {tmp_path} is nearly full"):
        runner.execute()

    assert len(pool.released) == 1
    assert done == {"start": [], "heal": ["healed", "closed"]}.get(phase, ["healed"])


def test_a_run_stops_before_the_disk_is_full_and_names_its_largest_file(
    execute: Execute, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    def work(context: RunContext) -> None:
        (context.run_dir.path / "big.log").write_bytes(bytes(3 << 20))
        monkeypatch.setattr("shutil.disk_usage", lambda _: SimpleNamespace(free=20 << 20))
        assert context.stop.wait(30)

    with pytest.raises(NoSpace, match=r"big.log, with 3 MiB") as raised:
        execute(ShortRun(work))

    meta = RunDir.open(tmp_path / "latest").meta()
    assert (meta["state"], meta["reasons"]) == ("aborted", [str(raised.value)])
    assert (raised.value.exit_code, raised.value.__notes__) == (4, ["[False]"])


def test_no_cluster_is_started_on_a_full_disk(
    execute: Execute, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("shutil.disk_usage", lambda _: SimpleNamespace(free=20 << 20))

    with pytest.raises(NoSpace) as raised:
        execute(ShortRun())

    assert raised.value.__notes__ == ["[]"]


@pytest.mark.parametrize(("free_gib", "stops"), [((20, 20, 14, 14), False), ((20, 14, 8), True)])
def test_only_a_lasting_loss_of_room_is_extrapolated(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, free_gib: Sequence[int], stops: bool
) -> None:
    causes, samples = [], iter(free_gib)
    monkeypatch.setattr("shutil.disk_usage", lambda _: SimpleNamespace(free=next(samples) << 30))
    watch = DiskWatch(tmp_path, causes.append)

    for _ in free_gib:
        watch.poll()

    assert bool(causes) == stops

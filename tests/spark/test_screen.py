"""The screen of a short history gives the same frames as the check of every record."""

import random
from dataclasses import replace

import pyarrow.parquet as pq
import pytest

from tests.spark.conftest import to_history
from tests.spark.ops import Rec, final, info, ok, poll
from tests.spark.test_digests import DAMAGES, LENGTH, in_order, whole
from verifiers.checks.shared_frames import build
from verifiers.facts.scanning import screen
from verifiers.spark.session import tuned

FRAMES = (
    "suspect_records",
    "missing_records",
    "known_offsets",
    "conflicting_offsets",
    "poll_jumps",
    "reordered_sends",
)


def reordered(n):
    return [ok(7, n, 9001), ok(7, n + 1, 9000), final(Rec(7, n + 1, 9000), Rec(7, n, 9001))]


def written_late(n):
    sends = [ok(8, n, 9100), info(8, n + 1), ok(8, n + 2, 9101), ok(8, n + 3, 9102)]
    return [*sends, final(*(Rec(8, n + k, 9100 + at) for at, k in enumerate((0, 2, 3, 1))))]


def one_offset_acknowledged_twice(n):
    return [ok(9, n, 9200), ok(10, n, 9200), final(Rec(9, n, 9200), Rec(10, n, 9200))]


def overwritten(n):
    return [ok(11, n, n, partition=1)]


def skipped(n):
    return [poll(74, 0, *(Rec(50, k, k) for k in (n, n + 1, n + 2, n + 5, n + 6)))]


ANOMALIES = (*DAMAGES, reordered, written_late, one_offset_acknowledged_twice, overwritten, skipped)


def stored(spark, ops, folder):
    history, files, frames = to_history(spark, ops, ends=whole()), {}, {}
    for dataset, name in zip(screen.DATASETS, ("sends", "polls", "final"), strict=True):
        file = str(folder / f"{dataset}.parquet")
        pq.write_table(getattr(history, name).toArrow(), file, row_group_size=500)
        files[dataset], frames[name] = (file,), spark.read.parquet(file)
    return replace(history, files=files, transactional=False, **frames)


def rows_by_frame(history, screened):
    with tuned(history.sends.sparkSession, rows=1):
        built = build(history, screened=screened)
        rows = {n: sorted(map(str, f.collect())) for n, f in built.by_name.items() if n in FRAMES}
    for frame in built.kept:
        frame.unpersist()
    return rows


@pytest.mark.parametrize(
    "seed", [0, *(pytest.param(n, marks=pytest.mark.nightly) for n in range(1, 6))]
)
def test_the_screen_changes_no_frame(spark, tmp_path, seed):
    chance = random.Random(seed)
    anomalies = [op for make in ANOMALIES for op in make(chance.randrange(LENGTH - 8))]
    history = stored(spark, in_order() + anomalies, tmp_path)

    screened = screen.screen(history)

    expected = rows_by_frame(history, None)
    assert rows_by_frame(history, screened) == expected
    assert all(expected[name] for name in FRAMES)
    assert screened.history.sends.count() < 50


def test_the_screen_clears_a_correct_history_and_gives_up_above_its_limit(
    spark, tmp_path, monkeypatch
):
    history = stored(spark, in_order(), tmp_path)

    assert screen.screen(history).history.sends.count() == 0
    without_files = replace(history, files=dict.fromkeys(screen.DATASETS, ()))
    assert screen.screen(without_files).blocks.count() == 0
    monkeypatch.setattr(screen, "MAX_ROWS", 1)
    assert screen.screen(history) is None

"""Bugs seeded into a current release, from tests/patches/seeded/, and their two sets."""

import tomllib
from collections.abc import Mapping
from itertools import cycle
from pathlib import Path
from random import Random

from harness.core.support.grouping import by_key
from tests.bench._bugs import Bug, BugSet, Version
from tests.patches.edits import read_edits

_PATCHES = Path(__file__).resolve().parents[1] / "patches"
SPLIT = tomllib.loads((_PATCHES / "split.toml").read_text(encoding="utf-8"))
SEEDED_SETS: tuple[BugSet, ...] = ("tuning", "held-out")


def draw_split(area_by_bug: Mapping[str, str], seed: int) -> dict[str, list[str]]:
    """Shuffle the bugs of each area, and assign them to the two sets in turn."""
    random, turns = Random(seed), cycle(SEEDED_SETS)
    split: dict[str, list[str]] = {name: [] for name in SEEDED_SETS}
    for _, ids in sorted(by_key(sorted(area_by_bug), area_by_bug.__getitem__).items()):
        for bug in random.sample(ids, len(ids)):
            split[next(turns)].append(bug)
    return {name: sorted(ids) for name, ids in split.items()}


def _bug(name: str, bug_set: BugSet) -> Bug:
    path = _PATCHES / "seeded" / f"{name}.toml"
    file = read_edits(path)
    return Bug(
        id=name,
        meaning=file.bug["defect"],
        anomalies=tuple(file.bug["anomalies"]),
        affected=Version(kafka=file.kafka, edits=path),
        fixed=Version(kafka=file.kafka),
        workload=file.bug["workload"],
        flags=("--known", "builtin"),
        bug_set=bug_set,
        area=file.bug["area"],
    )


_NAMES = sorted(path.stem for path in (_PATCHES / "seeded").glob("*.toml"))
SEEDED: Mapping[str, Bug] = {
    **{name: _bug(name, "tuning") for name in _NAMES if name not in SPLIT["held-out"]},
    **{name: _bug(name, "held-out") for name in SPLIT["held-out"]},
}

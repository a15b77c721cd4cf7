"""Repeat the run that showed a seeded bug on the unpatched release."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from harness.core.version import without_patch
from harness.journals.run_dir import RunDir, canonical_json, write_atomically
from tests.bench._bugs import Bug


def write_unpatched_settings(run: Path, folder: Path) -> None:
    """Write a folder with which `run --again` repeats `run` without its patch."""
    meta = dict(RunDir.open(run).meta())
    settings = meta["settings"]
    unpatched = {
        "kafka": without_patch(settings["cluster"]["kafka"]),
        "kafka_patch": None,
        "kafka_patch_sha512": None,
    }
    meta["settings"] = {**settings, "cluster": {**settings["cluster"], **unpatched}}
    folder.mkdir()
    write_atomically(folder / "run.json", canonical_json(meta))


def new_anomalies(verdict: Mapping[str, Any], bug: Bug) -> tuple[dict[str, int], dict[str, int]]:
    """Count a verdict's forbidden anomalies that match no known defect: the bug's, and others."""
    known = {(each["anomaly"], each["kind"]) for each in verdict["known_defects"]}
    own: dict[str, int] = {}
    others: dict[str, int] = {}
    for name, anomaly in verdict["anomalies"].items():
        if kinds := [kind for kind in anomaly["forbidden_kinds"] if (name, kind) not in known]:
            is_own = not {name, *(f"{name}({kind})" for kind in kinds)}.isdisjoint(bug.anomalies)
            (own if is_own else others)[name] = anomaly["forbidden_count"]
    return own, others

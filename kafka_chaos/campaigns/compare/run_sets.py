"""The two sides of a comparison: a run, the runs of a campaign, or those of a version."""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Literal

from harness.core.builds.distribution import read_distribution
from harness.core.builds.patch import read_patch
from harness.core.errors import HistoryUnreadable, UsageError
from harness.core.verdict import Verdict
from harness.core.version import BUILD_MARK, numbers
from harness.journals.run_dir import RunDir, read_lines
from kafka_chaos.campaigns.nightly.run_log import NIGHTS, read_nights
from kafka_chaos.campaigns.shared.campaign import RESULTS, key_of
from kafka_chaos.campaigns.shared.repetitions import AGAIN
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult, stored_result, tally_of
from verifiers.report import units
from verifiers.verdict.fingerprint import contract_class

_VERSION = re.compile(r"\d+(\.\d+)+([\w.-]*\+[0-9a-f]+)?(\+patch\.[0-9a-f]+)?")


@dataclass(frozen=True, slots=True, kw_only=True)
class Side:
    """One side of a comparison. `runs` includes the runs that are excluded from it."""

    name: str
    kind: Literal["run", "campaign", "version"]
    runs: tuple[ScenarioResult, ...]

    @property
    def compared(self) -> list[ScenarioResult]:
        """The runs other than controls, repetitions and environment errors.

        A control loses data on any version. Repetitions follow a finding, so counting them would
        overstate its frequency.
        """
        return [
            run for run in self.runs if not (run.by_machine or run.control or AGAIN in run.settings)
        ]

    @property
    def conclusive(self) -> list[ScenarioResult]:
        """The compared runs that are not UNKNOWN."""
        return [run for run in self.compared if run.verdict is not Verdict.UNKNOWN]

    @property
    def tally(self) -> str:
        compared = self.compared
        unknown = len(compared) - len(self.conclusive)
        share = f" ({unknown / len(compared):.0%} UNKNOWN)" if unknown else ""
        return f"{tally_of(compared)}{share}"

    @property
    def not_compared(self) -> dict[str, int]:
        """The number of excluded runs by reason. The reasons are keys in the JSON output."""
        made = [run for run in self.runs if not run.by_machine]
        controls = sum(run.control for run in made)
        return {
            "controls": controls,
            "repetitions": len(made) - controls - len(self.compared),
            "not run on this machine": len(self.runs) - len(made),
        }

    @property
    def kafka(self) -> list[str]:
        versions = {run.kafka for run in self.compared if run.kafka}
        return sorted(versions, key=lambda kafka: (numbers(kafka), kafka))

    @property
    def load_s(self) -> float:
        return sum(run.measured.load_s for run in self.compared)

    @property
    def under_fault_s(self) -> float:
        return sum(run.measured.under_fault_s for run in self.compared)

    def about(self) -> dict[str, str]:
        """Return this side's column of the table of runs."""
        left = ", ".join(f"{why}: {count:,}" for why, count in self.not_compared.items() if count)
        return {
            "compared": self.tally,
            "excluded": left or "none",
            "Kafka": ", ".join(self.kafka),
            "under load": units.span(self.load_s),
            "under fault": units.span(self.under_fault_s),
        }

    def document(self) -> dict[str, Any]:
        return {
            "name": self.name,
            "kind": self.kind,
            "kafka": self.kafka,
            "compared": len(self.compared),
            "verdicts": {
                verdict.name: sum(run.verdict is verdict for run in self.compared)
                for verdict in Verdict
            },
            "not_compared": self.not_compared,
            "load_s": round(self.load_s, 1),
            "under_fault_s": round(self.under_fault_s, 1),
            "runs": [run.run for run in self.compared if run.run],
        }


def kind_of(run: ScenarioResult, *, with_version: bool = False) -> str:
    """Return the group of a run. Only runs in the same group are compared."""
    parts = [run.workload, contract_class(run.contract)]
    if with_version:
        parts.append(f"Kafka {run.kafka}")
    return " · ".join(parts)


def read_side(name: str, store: Path) -> Side:
    """Return the side that a command-line argument names.

    `name` is the path, or the name in `store`, of a verified run or of a nightly, search or matrix
    campaign. It can also be a Kafka version or prefix (3.9), which selects all its nightly runs,
    or the label or path of a build from `--kafka-dist` or of a patch from `--kafka-patch`.
    """
    folder = next((each for each in (Path(name), store / name) if each.is_dir()), None)
    if name.endswith((".tgz", ".tar.gz")) or (folder and _has_jars(folder)):
        return _of_version(read_distribution(folder or name).label, store)
    if folder is None:
        if name.endswith(".jar"):
            return _of_patch(name, store)
        if _VERSION.fullmatch(name):
            return _of_version(name, store)
        raise UsageError(
            f"{name} is not a run folder, a campaign folder or a Kafka version such as 3.9.1. "
            f"{_available_versions(store)}"
        )
    if (folder / "run.json").is_file():
        run_dir = RunDir.open(folder)
        return Side(name=run_dir.name, kind="run", runs=(stored_result(run_dir),))
    if not (folder / RESULTS).is_file():
        raise UsageError(
            f"{folder} contains neither a run (run.json) nor the results of a nightly, search or "
            f"matrix campaign ({RESULTS})."
        )
    try:
        runs = _latest_results(
            ("", ScenarioResult.read(line)) for line in read_lines(folder / RESULTS)
        )
    except HistoryUnreadable as error:
        raise HistoryUnreadable(f"{folder / RESULTS} cannot be read: {error}") from error
    if not runs:
        raise UsageError(f"{folder / RESULTS} is empty: no run has been verified yet.")
    return Side(name=folder.resolve().name, kind="campaign", runs=runs)


def _has_jars(folder: Path) -> bool:
    return any(folder.glob("*.jar")) or any(folder.glob("libs/*.jar"))


def _is_version(kafka: str, name: str) -> bool:
    """Return whether `name` selects a version. Only its own label selects a user's build."""
    if BUILD_MARK in kafka or BUILD_MARK in name:
        return kafka == name
    return numbers(kafka)[: len(numbers(name))] == numbers(name)


def _of_version(name: str, store: Path) -> Side:
    lines = [(line.night, line.result) for line in read_nights(store)]
    runs = _latest_results(line for line in lines if _is_version(line[1].kafka, name))
    if not runs:
        raise UsageError(f"No nightly campaign has run Kafka {name}. {_available_versions(store)}")
    return Side(name=name, kind="version", runs=runs)


def _of_patch(path: str, store: Path) -> Side:
    suffix = read_patch(path).suffix
    versions = {line.result.kafka for line in read_nights(store)}
    labels = sorted(kafka for kafka in versions if kafka.endswith(suffix))
    if not labels:
        raise UsageError(
            f"No nightly campaign has run the patch {path} ({suffix}). {_available_versions(store)}"
        )
    if len(labels) > 1:
        raise UsageError(f"{path} was run on several versions: name one of {', '.join(labels)}.")
    return _of_version(labels[0], store)


def _latest_results(lines: Iterable[tuple[str, ScenarioResult]]) -> tuple[ScenarioResult, ...]:
    """Return the latest result of each cell, so that a retry replaces a failed attempt."""
    # A stopped run that found something forbidden is kept beside the run that replaced it.
    latest = {
        (night, run.kafka, key_of(run.settings), run.stopped and bool(run.fingerprints)): run
        for night, run in lines
    }
    return tuple(latest.values())


def _available_versions(store: Path) -> str:
    versions = {run.result.kafka for run in read_nights(store) if run.result.kafka}
    if not versions:
        return f"{store / NIGHTS} has no runs; `kafka-chaos nightly` adds them."
    return f"{store / NIGHTS} has runs of {', '.join(sorted(versions, key=numbers))}."

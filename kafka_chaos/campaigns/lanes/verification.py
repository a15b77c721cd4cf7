"""Turns lanes that have ended into results, many of them in one Spark job."""

import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from harness.core.errors import KafkaChaosError
from harness.core.hit import HIT_COUNT, LINKS
from harness.core.scenario import Scenario
from harness.core.settings.record import FORMAT
from harness.journals.clients import STUCK_CLIENTS
from harness.journals.faults import read_faults
from harness.journals.run_dir import RunDir
from harness.journals.verdict_sections import RuleEntry
from harness.run.lanes.real_faults import REAL
from kafka_chaos.campaigns.lanes.findings import Lane
from kafka_chaos.campaigns.shared.campaign import Cell, RunFailure
from kafka_chaos.campaigns.shared.repetitions import IS_THIN
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult, scenario_cell
from kafka_chaos.campaigns.shared.single_run import RunResult, verify_and_report_all
from kafka_chaos.campaigns.shared.verification_queue import Interpret
from verifiers.run_folder.group import NO_MEMBER_LEFT
from verifiers.verdict.adequacy.rules.load_during_faults import LEAST_KEPT


@dataclass(frozen=True, slots=True, kw_only=True)
class Executed:
    """A lane without a verdict. `name` is its folder, relative to the store."""

    run_dir: RunDir
    name: str
    interpret: Interpret[ScenarioResult]
    failed: ScenarioResult
    seconds: float
    ended_s: float
    is_suspect: bool

    @classmethod
    def of(
        cls, lane: Lane, scenario: Scenario, run_dir: RunDir, seconds: float, store: Path
    ) -> "Executed":
        healed = [fault for fault in read_faults(run_dir.path) if fault.healed_ns]
        own = [f.details("heal") for f in healed if not f.id.startswith(REAL)]
        counts = {
            "faults": sum(each.get(LINKS, each.get(HIT_COUNT, 0)) for each in own),
            "real_faults": len(healed) - len(own),
        }
        cell = _cell(lane, scenario, **counts)
        return cls(
            run_dir=run_dir,
            name=str(run_dir.path.relative_to(store)),
            interpret=cell.interpret,
            failed=cell.without_run(RunFailure(reason="", seconds=0.0)),
            seconds=seconds,
            ended_s=time.monotonic(),
            is_suspect=bool(lane.again or STUCK_CLIENTS.read(run_dir.path)),
        )

    def document(self) -> dict[str, Any]:
        """Return its line of made.jsonl."""
        settings, seconds = self.failed.settings, round(self.seconds, 1)
        return {"format": FORMAT, "settings": settings, "run": self.name, "seconds": seconds}

    def verified(self, run: RunResult) -> ScenarioResult:
        result = self.interpret(run, self.seconds)
        excused = {*_reasons_of_length(run.report.adequacy), NO_MEMBER_LEFT}
        is_thin = result.doubts and set(result.doubts) <= excused
        thin = {IS_THIN: True} if is_thin else {}
        return replace(result, run=self.name, settings={**result.settings, **thin})

    def unverified(self, error: object) -> ScenarioResult:
        return replace(self.failed, reasons=(f"The lane could not be verified: {error}",))


def _reasons_of_length(rules: Mapping[str, RuleEntry]) -> Iterator[str]:
    """Yield the doubts that a short lane leaves even about a client that works."""
    yield from rules["time-left-to-check"]["reasons"]
    group, load = rules["membership-exercised"], rules["load-met-damage"]
    if group["figures"].get("assignments"):
        yield from group["reasons"]
    # With short timeouts, a lane's own faults can leave it few acknowledged records.
    sent = load["figures"]
    if sent.get("acked_after_healing") and sent["acked"] >= LEAST_KEPT * sent["sends"]:
        yield from load["reasons"]


def not_run(
    lane: Lane, scenario: Scenario, error: KafkaChaosError, *, is_stopped: bool
) -> ScenarioResult:
    reason = f"The lane could not be executed: {error}"
    return _cell(lane, scenario).without_run(
        RunFailure(reason=reason, seconds=0, stopped=is_stopped)
    )


def _cell(lane: Lane, scenario: Scenario, **counts: int) -> Cell[ScenarioResult]:
    settings = {**lane.settings(), "flags": lane.design.flags(), **counts}
    return scenario_cell(scenario, settings=settings, title="", seed=lane.seed, shares_cluster=True)


def verify_lanes(lanes: Sequence[Executed], master: str | None) -> list[ScenarioResult]:
    results = verify_and_report_all([each.run_dir for each in lanes], master=master)
    return [
        lane.unverified(result) if isinstance(result, KafkaChaosError) else lane.verified(result)
        for lane, result in zip(lanes, results, strict=True)
    ]

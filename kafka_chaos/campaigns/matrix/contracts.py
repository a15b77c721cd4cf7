"""The contract matrix: one run of the same faults under each contract."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, fields
from functools import partial
from itertools import product
from math import prod
from pathlib import Path
from typing import Any

from harness.core.contract import Contract
from harness.core.errors import UsageError
from harness.core.scenario import Scenario
from harness.core.settings.record import RunSettings
from harness.core.support.input_limits import check_combinations
from harness.core.verdict import Verdict
from harness.journals.run_dir import SCHEMA, write_atomically
from harness.run.scenario_run import ScenarioRun
from kafka_chaos.campaigns.matrix.stored_matrix import comparable, matrix_settings
from kafka_chaos.campaigns.shared.campaign import (
    Campaign,
    Session,
    open_folder,
    run_campaign,
    stored_settings,
)
from kafka_chaos.campaigns.shared.campaign_state import CampaignState
from kafka_chaos.campaigns.shared.pages import MARKS, render, tally
from kafka_chaos.campaigns.shared.scenario_result import HEADLINES, ScenarioResult, scenario_cell
from kafka_chaos.configuration.configure import MakeScenario
from kafka_chaos.configuration.setting_text import write_flags

DEFAULT_SCENARIO = "weak_spots"

MEANINGS = {
    "lost": "acknowledged records that are missing from the final log",
    "duplicated": "records that appear in the log more than once",
    "reordered": "records written after a later send of the same producer",
}

_ALWAYS = ("acks", "min_isr", "idempotence")
_TITLES = {
    "kafka": "Kafka",
    "acks": "acks",
    "min_isr": "min ISR",
    "replication_factor": "replicas",
    "idempotence": "idempotence",
    "retries": "retries",
    "max_in_flight": "in flight",
    "unclean_election": "unclean election",
    "delivery_timeout_ms": "delivery timeout (ms)",
    "request_timeout_ms": "request timeout (ms)",
}


def combine(
    common: RunSettings, dimensions: Mapping[str, Sequence[Any]], make: MakeScenario, *, seed: int
) -> tuple[list[Scenario], dict[str, str]]:
    """Return the scenarios of a cross product, and the reason for each skipped combination.

    `dimensions` has the values of settings by field, and the last changes fastest. Raises
    UsageError if no combination is possible.
    """
    scenarios: list[Scenario] = []
    left_out: dict[str, str] = {}
    first_plan, seen = "", list[dict[str, Any]]()
    check_combinations(prod(map(len, dimensions.values())), what="The matrix")
    for values in product(*dimensions.values()):
        choice = dict(zip(dimensions, values, strict=True))
        try:
            scenario = make(common.replace(**choice))
            planned = ScenarioRun(scenario).plan_json(seed)
        except UsageError as error:
            reason = str(error)
        else:
            first_plan = first_plan or planned
            cell = cell_settings(scenario)
            if planned != first_plan:
                reason = "It would have a different fault plan, so the runs are not comparable."
            elif cell in seen:
                reason = "With defaults applied, it is the same as an earlier contract."
            else:
                seen.append(cell)
                scenarios.append(scenario)
                continue
        flags = write_flags(RunSettings().replace(**choice))
        left_out[", ".join(f"{name}={flags[name]}" for name in choice if name in flags)] = reason
    if not scenarios:
        reasons = dict.fromkeys(left_out.values())
        raise UsageError(f"None of these contracts can be run. {' '.join(reasons)}")
    return scenarios, left_out


def cell_settings(scenario: Scenario) -> dict[str, Any]:
    """Return the version and resolved contract, which identify a cell."""
    contract = scenario.contract
    return {
        "kafka": scenario.cluster.kafka,
        **asdict(contract),
        "idempotence": contract.idempotent,
    }


@dataclass(frozen=True, slots=True, kw_only=True)
class ContractMatrix:
    """The results of the same faults under each contract.

    Attributes:
        wanted: the number of planned contracts.
        plan: the contents of plan.json, which all runs share.
        left_out: the reason for each skipped combination.
        runs: the relative path from the page to the run folders; empty for no links.
    """

    results: Sequence[ScenarioResult]
    wanted: int
    plan: Mapping[str, Any]
    left_out: Mapping[str, str] = field(default_factory=dict)
    runs: str = ""
    state: CampaignState = CampaignState.ENDED

    @property
    def verdict(self) -> Verdict:
        """The worst verdict; at least UNKNOWN if the matrix is incomplete."""
        verdicts = [result.verdict for result in self.results if not result.is_inconclusive_stop]
        if len(verdicts) < self.wanted or self.state is not CampaignState.ENDED:
            verdicts.append(Verdict.UNKNOWN)
        return Verdict.merge(verdicts)

    @property
    def steps(self) -> list[str]:
        return [
            f"{_describe(step['fault'])} on {_describe(step['target'])} at {step['at_s']:g} s for "
            f"{step['hold_s']:g} s"
            for step in self.plan["steps"]
        ]

    @property
    def headline(self) -> str:
        return (
            f"scenario {self.plan['scenario']} · seed {self.plan['seed']} · "
            f"{self.plan['duration_s']:g} s under load"
        )

    @property
    def tally(self) -> str:
        return tally("run", [result.verdict for result in self.results], Verdict)

    @property
    def settings(self) -> dict[str, str]:
        """The titles of the settings that get a column."""
        return {
            name: title
            for name, title in _TITLES.items()
            if name in _ALWAYS or len({str(result.settings[name]) for result in self.results}) > 1
        }

    @property
    def heads(self) -> list[str]:
        return [
            *self.settings.values(),
            *MEANINGS,
            "longest time without ack",
            "faults felt",
            "situations",
            "verdict",
        ]

    def cells(self, result: ScenarioResult) -> list[str]:
        """Return one row as plain text."""
        labels = {"True": "on", "False": "off", "None": "unlimited"}
        remarks = " (stopped)" * result.stopped + " (control run)" * result.control
        return [
            *(labels.get(str(v), str(v)) for v in map(result.settings.get, self.settings)),
            *(str(result.headlines[name]) for name in MEANINGS),
            "no acks" if result.unavailable_s is None else f"{result.unavailable_s:,.1f} s",
            f"{result.felt} of {result.faults}",
            str(sum(bool(count) for count in result.situations.values())),
            f"{MARKS[result.verdict.name]} {result.verdict.name}{remarks}",
        ]

    def reasons(self) -> list[str]:
        """Return why runs are not VALID, each with its contract."""
        known = {entry.name for entry in fields(Contract)}
        return [
            f"{Contract(**{k: v for k, v in result.settings.items() if k in known})}: {reason}"
            for result in self.results
            for reason in result.reasons
        ]

    def document(self, folder: Path) -> dict[str, Any]:
        return {
            "schema": SCHEMA,
            "folder": folder.name,
            "verdict": self.verdict.name,
            "state": self.state.value,
            "wanted": self.wanted,
            "damage": self.plan,
            "left_out": [{"choice": name, "why": why} for name, why in self.left_out.items()],
            "runs": [result.document() for result in self.results],
        }

    def write(self, folder: Path) -> None:
        """Write matrix.html and matrix.md."""
        for suffix in ("html", "md"):
            page = render(
                f"contracts.{suffix}.j2", matrix=self, meanings=MEANINGS, headlines=HEADLINES
            )
            write_atomically(folder / f"matrix.{suffix}", page)


def _describe(described: Mapping[str, Any]) -> str:
    """Format a fault or target from plan.json, omitting unset parameters."""
    # plan.json sorts the parameters, so they cannot be shown by position.
    inside = ", ".join(
        f"{name}={value}"
        for name, value in sorted(described["parameters"].items())
        if value is not None and value is not False and value != []
    )
    return f"{described['name']}({inside})" if inside else str(described["name"])


def run_contracts(
    scenarios: Sequence[Scenario], left_out: Mapping[str, str], session: Session, *, seed: int
) -> tuple[Path, ContractMatrix]:
    """Run scenarios that differ only in version and contract; return the folder and the matrix.

    Each run gets a new cluster, because power loss and partitions leave state in logs and groups.

    Raises:
        UsageError: there is nothing to resume, or the store is not writable.
        HealFailed: a fault may still be active, so the campaign was aborted.
    """
    first = scenarios[0]
    plan = json.loads(ScenarioRun(first).plan_json(seed))
    settings = matrix_settings(first, plan, [cell_settings(each) for each in scenarios])
    folder = open_folder(
        session,
        "contracts-*",
        {**settings, "default_kafka": session.default_kafka},
        comparable=partial(comparable, workload=type(first.workload)),
    )
    # Results are found by the settings of their cell as stored, which may lack newer fields.
    cells = [
        scenario_cell(
            scenario,
            settings={name: stored[name] for name in cell_settings(scenario) if name in stored},
            title=f"Kafka {scenario.cluster.kafka} · {scenario.contract}",
            seed=seed,
            shares_cluster=False,
        )
        for scenario, stored in zip(scenarios, stored_settings(folder)["cells"], strict=True)
    ]
    campaign = Campaign(
        cells=cells,
        read=ScenarioResult.read,
        summarize=lambda results, state: ContractMatrix(
            results=results,
            wanted=len(cells),
            plan=plan,
            left_out=left_out,
            runs="../",
            state=state,
        ),
    )
    return folder, run_campaign(campaign, folder, session)

"""The client table: the same plans against each client library, one column per guarantee.

A table grows: a resumed campaign may select other libraries, guarantees or more runs, and keeps the
results that it has.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Literal

from harness.core.clients.adapters import ADAPTERS
from harness.core.clients.library import INSTALLED, ClientLibrary
from harness.core.errors import UsageError
from harness.core.scenario import Scenario
from harness.core.settings.record import RunSettings
from harness.core.verdict import Verdict
from harness.core.version import DEFAULT_KAFKA
from harness.journals.run_dir import SCHEMA, read_lines, write_atomically
from harness.provision.versions import reject_unknown_versions
from kafka_chaos.campaigns.matrix.guarantee_run import (
    OLD_PROTOCOL,
    GuaranteeRun,
    Outcome,
    guarantee_cell,
)
from kafka_chaos.campaigns.matrix.guarantees import GUARANTEES, Guarantee
from kafka_chaos.campaigns.shared.campaign import (
    RESULTS,
    Campaign,
    Session,
    key_of,
    open_folder,
    run_campaign,
)
from kafka_chaos.campaigns.shared.campaign_state import CampaignState
from kafka_chaos.campaigns.shared.pages import render
from kafka_chaos.campaigns.shared.resume import on_default_kafka, plain
from kafka_chaos.campaigns.shared.scenario_result import scenario_cell, tally_of
from kafka_chaos.configuration.configure import MakeScenario
from kafka_chaos.configuration.setting_text import write_flags

LIBRARIES = (INSTALLED, "java", *ADAPTERS)
_SIMPLEST = GUARANTEES["durability"]


def row_name(text: str) -> str:
    """Return a library in full, as `--client` takes it, or raise UsageError."""
    if text == INSTALLED:
        return text
    return str(ClientLibrary.parse(f"java:{DEFAULT_KAFKA}" if text == "java" else text))


@dataclass(frozen=True, slots=True, kw_only=True)
class TableCell:
    """The runs of one library against one guarantee. `unsupported` is why there can be none."""

    runs: Sequence[GuaranteeRun] = ()
    unsupported: str = ""

    @property
    def outcome(self) -> Outcome | Literal["not supported", "not run"]:
        """The worst outcome of its runs."""
        if self.unsupported:
            return "not supported"
        outcomes = {run.outcome for run in self.runs}
        worst_first: tuple[Outcome, ...] = ("violated", "unknown", "held")
        return next((each for each in worst_first if each in outcomes), "not run")

    @property
    def deciding(self) -> list[GuaranteeRun]:
        """The runs that have the cell's outcome."""
        return [run for run in self.runs if run.outcome == self.outcome]

    @property
    def label(self) -> str:
        """The outcome for display, which does not blame a library for Kafka's protocol."""
        is_kafka = self.deciding and all(run.is_due_to_old_protocol for run in self.deciding)
        return OLD_PROTOCOL if is_kafka else self.outcome

    @property
    def count(self) -> str:
        total = f"{len(self.runs)} run{'s' * (len(self.runs) != 1)}"
        return total if self.outcome == "held" else f"{len(self.deciding)} of {total}"

    @property
    def remarks(self) -> list[str]:
        """The violations, their known defects, and the slowest recovery."""
        lists = {
            "": [name for run in self.runs for name in run.violations],
            "matches ": [name for run in self.runs for name in run.result.defects],
            "also found ": [name for run in self.runs for name in run.other_violations],
        }
        remarks = [f"{label}{', '.join(dict.fromkeys(v))}" for label, v in lists.items() if v]
        recoveries = [run.recovery for run in self.runs if run.recovery]
        for label, times_s in (
            ("first ack", [each.first_ack_s for each in recoveries]),
            ("first read", [each.first_read_s for each in recoveries]),
        ):
            if known := [each for each in times_s if each is not None]:
                remarks.append(f"{label} after {max(known):.1f} s")
        return remarks

    def __str__(self) -> str:
        if not self.runs:
            return self.outcome
        return "; ".join([f"{self.label} ({self.count})", *self.remarks])


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientTable:
    """The results so far, including those of earlier invocations.

    Attributes:
        clients: the rows, as `row_name` returns them.
        unsupported: the reason, by client and guarantee.
        wanted: the keys of the runs that this invocation has selected, which decide its verdict.
        runs: the relative path from the page to the run folders.
    """

    results: Sequence[GuaranteeRun]
    clients: Sequence[str]
    unsupported: Mapping[tuple[str, str], str]
    wanted: frozenset[str]
    kafka: str
    state: CampaignState = CampaignState.ENDED
    runs: str = "../"

    @property
    def guarantees(self) -> list[Guarantee]:
        return list(GUARANTEES.values())

    @property
    def counted(self) -> list[GuaranteeRun]:
        """The results, without interrupted runs that found nothing."""
        return [run for run in self.results if not run.result.is_inconclusive_stop]

    def cell(self, client: str, guarantee: Guarantee) -> TableCell:
        runs = [
            run
            for run in self.counted
            if (run.settings["client"], run.settings["guarantee"]) == (client, guarantee.name)
        ]
        return TableCell(runs=runs, unsupported=self.unsupported.get((client, guarantee.name), ""))

    def label(self, client: str) -> str:
        """Return a library with the versions that its runs have loaded."""
        loaded = (run.version for run in self.results if run.settings["client"] == client)
        name, _, requested = client.partition(":")
        return f"{name} {', '.join(dict.fromkeys(filter(None, loaded))) or requested}".strip()

    @property
    def tally(self) -> str:
        return tally_of([run.result for run in self.results])

    @property
    def verdict(self) -> Verdict:
        """The worst verdict of the selected runs; at least UNKNOWN if one is missing."""
        of_outcome = {"held": Verdict.VALID, "violated": Verdict.INVALID}
        selected = [run for run in self.counted if key_of(run.settings) in self.wanted]
        verdicts = [run.result.verdict for run in selected]
        verdicts += [of_outcome.get(run.outcome, Verdict.UNKNOWN) for run in selected]
        if len(selected) < len(self.wanted) or self.state is not CampaignState.ENDED:
            verdicts.append(Verdict.UNKNOWN)
        return Verdict.merge(verdicts)

    def reasons(self) -> list[str]:
        """Return why cells are not supported or unknown."""
        lines = [f"{client}, {name}: {why}" for (client, name), why in self.unsupported.items()]
        return lines + [
            f"{run.settings['client']}, {run.guarantee.name}, seed {run.settings['seed']}: {doubt}"
            for run in self.counted
            if run.outcome == "unknown"
            for doubt in run.doubts
        ]

    def document(self, folder: Path) -> dict[str, Any]:
        cells = ((c, g.name, self.cell(c, g)) for c in self.clients for g in self.guarantees)
        return {
            "schema": SCHEMA,
            "folder": folder.name,
            "verdict": self.verdict.name,
            "state": self.state.value,
            "wanted": len(self.wanted),
            "cells": [
                {
                    "client": client,
                    "guarantee": name,
                    "outcome": cell.outcome,
                    "label": cell.label,
                    "why": cell.unsupported or None,
                    "runs": [run.run for run in cell.runs],
                }
                for client, name, cell in cells
            ],
            "runs": [run.document() for run in self.results],
        }

    def write(self, folder: Path) -> None:
        """Write matrix.html and matrix.md."""
        for suffix in ("html", "md"):
            page = render(f"clients.{suffix}.j2", matrix=self)
            write_atomically(folder / f"matrix.{suffix}", page)


def scenario_for(
    client: str, guarantee: Guarantee, given: RunSettings, make: MakeScenario
) -> Scenario:
    """Return the scenario of a cell, or raise UsageError if the library does not support it."""
    given = given.replace(client=client)
    contract = make(_SIMPLEST.settings | given).contract
    if not guarantee.is_promised(contract):
        raise UsageError(f"It needs {guarantee.needs}, and the contract is {contract}.")
    return make(guarantee.settings | given)


def run_client_table(
    clients: Sequence[str],
    guarantees: Sequence[str],
    given: RunSettings,
    session: Session,
    seeds: range,
) -> tuple[Path, ClientTable]:
    """Run each library against each guarantee once per seed; return the folder and the table.

    `given` are the user's settings for every run. Each run gets a new cluster.

    Raises:
        UsageError: a setting or version is invalid, no cell is supported, or there is nothing to
            resume.
        EnvironmentBroken: a library's toolchain is missing.
        HealFailed: a fault may still be active, so the campaign was aborted.
    """
    make = on_default_kafka(session.default_kafka)
    # An error without any library is the user's, and not a missing capability.
    cluster = make(_SIMPLEST.settings | given.without("client_defaults")).cluster
    for client in clients:
        library = None if client == INSTALLED else ClientLibrary.parse(client)
        reject_unknown_versions(cluster, library, say=session.progress.say)
    scenarios, unsupported = _plan_cells(clients, given, make)
    cells = [
        guarantee_cell(
            scenario_cell(
                scenario,
                settings={"client": client, "guarantee": name, "seed": seed},
                title=f"{client} · {name} · seed {seed}",
                seed=seed,
                shares_cluster=False,
            )
        )
        # One run of every cell comes first, so that an interrupted table is as full as can be.
        for seed in seeds
        for (client, name), scenario in scenarios.items()
        if name in guarantees
    ]
    if not cells:
        reasons = (f"{c}: {why}" for (c, name), why in unsupported.items() if name in guarantees)
        raise UsageError(f"None of these cells can be run. {' '.join(dict.fromkeys(reasons))}")
    settings = {
        "schema": SCHEMA,
        "flags": write_flags(given),
        "default_kafka": session.default_kafka,
        "plans": {name: write_flags(each.settings) for name, each in GUARANTEES.items()},
    }
    folder = open_folder(session, "clients-*", plain(settings))
    earlier = [line["settings"]["client"] for line in read_lines(folder / RESULTS)]
    rows = list(dict.fromkeys([*earlier, *clients]))
    unsupported |= _plan_cells([row for row in rows if row not in clients], given, make)[1]
    campaign = Campaign(
        cells=cells,
        read=GuaranteeRun.read,
        summarize=lambda results, state: ClientTable(
            results=results,
            clients=rows,
            unsupported=unsupported,
            wanted=frozenset(cell.key for cell in cells),
            kafka=cluster.kafka,
            state=state,
        ),
    )
    return folder, run_campaign(campaign, folder, session)


def _plan_cells(
    clients: Sequence[str], given: RunSettings, make: MakeScenario
) -> tuple[dict[tuple[str, str], Scenario], dict[tuple[str, str], str]]:
    """Return the scenario of each supported cell, and the reason for each other one."""
    scenarios, unsupported = {}, {}
    for client in clients:
        for name, guarantee in GUARANTEES.items():
            try:
                scenarios[client, name] = scenario_for(client, guarantee, given, make)
            except UsageError as error:
                unsupported[client, name] = str(error)
    return scenarios, unsupported

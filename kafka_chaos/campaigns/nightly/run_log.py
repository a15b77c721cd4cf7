"""nights.jsonl: one line per run of every nightly campaign in a store."""

import json
import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.journals.run_dir import SCHEMA, Journal, read_lines
from kafka_chaos.campaigns.shared.campaign_state import CampaignState
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult

NIGHTS = "nights.jsonl"

REPORT = "report.html"

CONTROL = "leader_cut_and_kill"
"""The scenario of the control run that starts a nightly campaign. It must lose records."""

FROM_MATRIX = "from_matrix"
"""Setting that marks a run of the control scenario as one of the user's combinations."""

_STATE = re.compile(rb'"night_state": "\w+" *')


@dataclass(frozen=True, slots=True, kw_only=True)
class NightRun:
    """One run of a nightly campaign: one line of nights.jsonl.

    `night` is the name of the campaign's folder, which starts with its start time. Lines written by
    older releases have no `night_state` and count as ENDED. `folder` and `missing_shards` are
    not stored: they are set when the shards of a campaign are joined under one name.
    """

    night: str
    result: ScenarioResult
    night_state: CampaignState = CampaignState.ENDED
    folder: str = ""
    missing_shards: tuple[int, ...] = ()

    @property
    def key(self) -> tuple[str, str, str]:
        """The unique key of the line: campaign, settings and run folder."""
        settings = json.dumps(self.result.settings, sort_keys=True)
        return self.night, settings, self.result.run

    @property
    def report(self) -> str:
        """The path of the report relative to the store; empty if there was no run."""
        return f"{self.result.run}/{REPORT}" if self.result.run else ""

    def document(self) -> dict[str, Any]:
        result, measured = self.result, self.result.measured
        share = measured.under_fault_s / measured.made_s if measured.made_s else 0.0
        reached = {name: count for name, count in result.situations.items() if count}
        return {
            **result.document(),
            "schema": SCHEMA,
            "night": self.night,
            "night_state": self.night_state.value,
            "scenario": result.settings.get("scenario"),
            "seed": result.settings.get("seed"),
            "situations": reached,
            "under_fault_share": round(share, 3),
            "report": self.report or None,
        }

    @classmethod
    def read(cls, document: Mapping[str, Any]) -> "NightRun":
        night, result = str(document.get("night", "")), ScenarioResult.read(document)
        state = str(document.get("night_state", CampaignState.ENDED)).upper()
        night_state = CampaignState.__members__.get(state, CampaignState.STOPPED)
        return cls(night=night, result=result, night_state=night_state)


def read_nights(store: Path) -> Iterator[NightRun]:
    """Yield the lines of nights.jsonl in order; raise HistoryUnreadable at a corrupt line."""
    for document in read_lines(store / NIGHTS):
        yield NightRun.read(document)


class NightLog:
    """Appends the runs of one campaign to nights.jsonl, each exactly once."""

    def __init__(self, store: Path, night: str) -> None:
        path = store / NIGHTS
        _drop_partial_line(path)
        self._path, self._night = path, night
        self._written = {run.key for run in read_nights(store) if run.night == night}
        self._journal = Journal[dict[str, Any]](path)

    def add(
        self, results: Iterable[ScenarioResult], state: CampaignState = CampaignState.ENDED
    ) -> None:
        """Append the results that have no line yet, and set the state in all the night's lines."""
        for result in results:
            run = NightRun(night=self._night, result=result, night_state=CampaignState.RUNNING)
            if run.key not in self._written:
                self._journal.append(run.document(), sync=True)
                self._written.add(run.key)
        self._set_state(state)

    def _set_state(self, state: CampaignState) -> None:
        # In place, because another night may be appending to the file. No state is longer than
        # RUNNING, which every line is first written with, and JSON allows the padding.
        night = f'"night": {json.dumps(self._night, ensure_ascii=False)}'.encode()
        wanted = f'"night_state": "{state}"'.encode()
        with self._path.open("rb+") as file:
            offset = 0
            for line in file:
                match = _STATE.search(line) if night in line else None
                if match and len(wanted) <= len(match[0]) and match[0].rstrip() != wanted:
                    os.pwrite(file.fileno(), wanted.ljust(len(match[0])), offset + match.start())
                offset += len(line)
            os.fsync(file.fileno())

    def close(self) -> None:
        self._journal.close()


def _drop_partial_line(path: Path) -> None:
    """Remove the partial line that a killed process left, so that appends stay parseable."""
    if not path.exists():
        return
    with path.open("rb+") as file:
        end = file.seek(0, os.SEEK_END)
        while end > 0:
            begin = max(0, end - 65536)
            file.seek(begin)
            newline = file.read(end - begin).rfind(b"\n")
            if newline >= 0:
                file.truncate(begin + newline + 1)
                return
            end = begin
        file.truncate(0)


def is_builtin_control(result: ScenarioResult) -> bool:
    """Return whether a run is a control that the night added to the user's combinations."""
    return result.settings.get("scenario") == CONTROL and FROM_MATRIX not in result.settings


def verifies_a_combination(result: ScenarioResult) -> bool:
    """Return whether a run is one of the user's combinations, completed and verified."""
    return bool(result.run) and not result.stopped and not is_builtin_control(result)


def conclusive_nights(runs: Sequence[NightRun]) -> set[str]:
    """Return the campaigns in which the absence of a finding is meaningful."""
    return {
        run.night
        for run in runs
        if run.night_state is CampaignState.ENDED
        and not run.missing_shards
        and verifies_a_combination(run.result)
    }


def nights_of(runs: Sequence[NightRun]) -> list[str]:
    """Return the names of the campaigns, oldest first."""
    return sorted({run.night for run in runs})

"""A run whose evidence is complete, and ways to take some of it away."""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field, fields, replace
from pathlib import Path
from typing import Any

from harness.core.contract import Contract
from harness.journals.final_read import FinalReadRange
from harness.journals.timeline import PolledState
from harness.journals.verdict import Counts
from tests.parsed import info_of
from tests.unit.event_story import END_S, Story
from verifiers.checks.absences import RunFacts
from verifiers.checks.execution import CheckResults
from verifiers.checks.frame import Input
from verifiers.checks.selection import select_checkers
from verifiers.facts.replicas.comparison import ReplicaVerdict
from verifiers.facts.timeline.builder import SCHEMAS, TimelineRows
from verifiers.facts.timeline.partition_states import Timeline
from verifiers.run_folder.app import AppRecord
from verifiers.run_folder.folder import RunInput
from verifiers.run_folder.group import read_group
from verifiers.run_folder.mirror import read_mirror
from verifiers.run_folder.sealed import SealedHistory
from verifiers.verdict.adequacy.counts import Counted, ReadCount, RecordOutcomes
from verifiers.verdict.adequacy.evidence import RunEvidence

S = 1_000_000_000
PRODUCER, CONSUMER, READER = 0, 100, 900
PARTITIONS = (("orders", 0), ("orders", 1))
RECORDS = 500
ROWS = {"send": PRODUCER, "poll": CONSUMER, "final": READER}


def _story(path: Path) -> Story:
    story = Story(path=path)
    for partition in (0, 1):
        story.state(0, 1, (1, 2, 3), partition=partition)
        story.state(20, 2, (2, 3), partition=partition)
        story.watermark(5, 10, partition=partition).watermark(60, 90, partition=partition)
    story.fault(15, 30, 1).send(16, 17).send(40, 41)
    return story


def _meta() -> dict[str, Any]:
    return {
        "topics": [{"name": "orders", "partitions": 2, "replication_factor": 3}],
        "partitions_at_end": {"orders": {"0": RECORDS, "1": RECORDS}},
        "cluster": {"brokers": 3, "controllers": 0, "metadata": "kraft"},
        "clients": [
            {"process": PRODUCER, "role": "producer", "mode": None},
            {"process": CONSUMER, "role": "consumer", "mode": "assign"},
            {"process": READER, "role": "reader", "mode": None},
        ],
        "clock": "here",
        "ended_ns": END_S * S,
    }


@dataclass
class Given:
    """What a run has recorded; tests change it before they ask a rule.

    Attributes:
        path: its folder.
        story: its faults, leaders and sends.
        meta: its run.json.
        settings: of clients, by process.
        ends: how far the final read got, by partition.
        rows: how many rows each sealed file has, by dataset and process.
        inventory: what was written down when it was sealed.
        counted: what was counted.
        counts: of operations.
        frames: rows of the timeline frames.
        source: "metadata-log", or "polled" if no states are known.
        watched: partitions of which leaders and ISRs were watched.
        checkers: what became of each.
        found: offences by anomaly and kind.
    """

    path: Path
    story: Story
    figures: dict[str, dict[str, int]] = field(default_factory=dict)
    checked_shares: dict[str, float] = field(default_factory=dict)
    meta: dict[str, Any] = field(default_factory=_meta)
    settings: dict[int, dict[str, Any]] = field(
        default_factory=lambda: {
            PRODUCER: {"config": {"acks": "all"}},
            CONSUMER: {"mode": "assign", "topic": "orders", "partitions": [0, 1]},
            READER: {},
        }
    )
    ends: dict[tuple[str, int], FinalReadRange] = field(
        default_factory=lambda: {
            tp: FinalReadRange(
                topic=tp[0], partition=tp[1], low=0, high=RECORDS, reached=RECORDS, complete=True
            )
            for tp in PARTITIONS
        }
    )
    rows: dict[tuple[str, int], int] = field(
        default_factory=lambda: {(name, process): 2 * RECORDS for name, process in ROWS.items()}
    )
    inventory: dict[str, dict[str, Any]] = field(
        default_factory=lambda: {
            f"process-{process}.arrows": {
                "bytes": 1,
                "process": process,
                "clock": "here",
                "rows": {name: 2 * RECORDS},
            }
            for name, process in ROWS.items()
        }
    )
    counted: Counted = field(
        default_factory=lambda: Counted(
            polls={
                (CONSUMER, tp): ReadCount(rows=RECORDS, first=0, last=RECORDS - 1)
                for tp in PARTITIONS
            },
            final={tp: ReadCount(rows=RECORDS, first=0, last=RECORDS - 1) for tp in PARTITIONS},
        )
    )
    counts: Counts = field(
        default_factory=lambda: Counts(
            sends=2 * RECORDS, acked=2 * RECORDS, read=2 * RECORDS, final=2 * RECORDS
        )
    )
    frames: dict[str, list[Mapping[str, Any]]] = field(
        default_factory=lambda: {
            **{
                name: [{}]
                for name in (
                    "watermarks",
                    "read_limits",
                    "recoveries",
                    "node_exits",
                    "elections",
                    "error_windows",
                )
            },
            "clients": [{"exit_code": 0}],
        }
    )
    watched: tuple[tuple[str, int], ...] = PARTITIONS
    crashes: tuple[str, ...] = ()
    found: dict[tuple[str, str | None], int] = field(default_factory=dict)
    disks: dict[str, Any] = field(default_factory=dict)
    forget_states: bool = False
    has_inventory: bool = True
    transactional: bool = False
    app: AppRecord | None = None

    def set(self, **attributes: Any) -> "Given":
        """Set attributes."""
        for name, value in attributes.items():
            setattr(self, name, value)
        return self

    def final(self, partition: int, rows: int) -> "Given":
        """Let the final read of a partition have given so many rows."""
        read = ReadCount(rows=rows, first=0, last=RECORDS - 1)
        return self.set(
            counted=replace(self.counted, final={**self.counted.final, ("orders", partition): read})
        )

    def fates(self, **fates: int) -> "Given":
        """Let acknowledged records have had these fates."""
        return self.set(counted=replace(self.counted, fates=RecordOutcomes(**fates)))

    def read(self, partition: int, count: ReadCount | None) -> "Given":
        """Let the consumer have read this of a partition."""
        polls = {**self.counted.polls}
        polls.pop((CONSUMER, ("orders", partition)), None)
        if count is not None:
            polls[CONSUMER, ("orders", partition)] = count
        return self.set(counted=replace(self.counted, polls=polls))

    def evidence(self) -> RunEvidence:
        """Return it as rules look at it."""
        events = self.story.events()
        (self.path / "run.json").write_text(json.dumps(self.meta))
        for process, settings in self.settings.items():
            file = self.path / "clients" / f"process-{process}.json"
            file.parent.mkdir(exist_ok=True)
            file.write_text(json.dumps(settings))
        run = RunInput(
            path=self.path,
            info=info_of(self.meta),
            contract=Contract(acks=self.story.acks, min_isr=self.story.min_isr),
            journal=events.run.journal,
            ends=tuple(self.ends.values()),
            origin_ns=0,
            group=read_group(info_of(self.meta).group, [], 0),
            app=self.app,
            mirror=read_mirror(self.path, info_of(self.meta).mirror),
        )
        events.run = run
        timeline = replace(
            events.timeline,
            states={} if self.forget_states else events.timeline.states,
            log=None if self.forget_states else events.timeline.log,
            lines=[
                PolledState(time_ns=0, topic=topic, partition=number, leader=1, isr=(1, 2, 3))
                for topic, number in self.watched
            ],
        )
        events.timeline = timeline
        evidence = RunEvidence(
            run=run,
            history=SealedHistory(
                files={"txn": [str(self.path)] if self.transactional else []},
                rows=sum(self.rows.values()),
                processes=READER + 1,
                rows_by_file=self.rows,
                inventory=self.inventory if self.has_inventory else None,
            ),
            counted=self.counted,
            figures=self.figures,
            checked_shares=self.checked_shares,
            counts=self.counts,
            events=events,
            timeline=_rows(timeline, self.frames),
            found=CheckResults(counts=self.found, examples={}, crashes=self.crashes),
            replicas=ReplicaVerdict(document={"brokers": self.disks}, reasons=()),
        )
        decisions = select_checkers(Input.RUN_FOLDER, lambda _: False, facts_of(evidence))
        evidence.found = replace(evidence.found, decisions=decisions)
        return evidence


def facts_of(evidence: RunEvidence) -> RunFacts:
    return RunFacts(**{each.name: getattr(evidence, each.name) for each in fields(RunFacts)})


def _rows(timeline: Timeline, frames: Mapping[str, list[Mapping[str, Any]]]) -> TimelineRows:
    rows = {name: frames.get(name, []) for name in SCHEMAS}
    return TimelineRows(rows=rows, document={}, timeline=timeline)


def complete(path: Path) -> Given:
    """Return a run with complete evidence."""
    return Given(path=path, story=_story(path))

"""The input of the adequacy rules."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from harness.journals.clients import client_settings
from harness.journals.run_dir import RunDir
from harness.journals.verdict import Counts
from verifiers.checks.execution import CheckResults
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.causes.window import CauseWindow
from verifiers.facts.features.feature import Figures
from verifiers.facts.replicas.comparison import ReplicaVerdict
from verifiers.facts.timeline.builder import TimelineRows
from verifiers.run_folder.folder import RunInput, TopicPartition
from verifiers.run_folder.sealed import SealedHistory
from verifiers.verdict.adequacy.counts import Counted


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientEvidence:
    """One client of a run.

    Attributes:
        role: producer, consumer or reader; None if it was not recorded.
        mode: assign or subscribe for a consumer, else None.
        settings: empty if the run folder does not have them.
    """

    process: int
    role: str | None
    mode: str | None
    settings: Mapping[str, Any] = field(default_factory=dict)

    @property
    def partitions(self) -> Sequence[int]:
        """Its manually assigned partitions; empty if a group assigns them."""
        return [int(number) for number in self.settings.get("partitions") or ()]


@dataclass(kw_only=True)
class RunEvidence:
    """Everything that the verifier knows about one run. `figures` has each feature that it uses."""

    run: RunInput
    history: SealedHistory
    counted: Counted
    counts: Counts
    events: RunEvents
    timeline: TimelineRows
    found: CheckResults
    replicas: ReplicaVerdict
    figures: Mapping[str, Figures] = field(default_factory=dict)
    windows: Sequence[CauseWindow] = ()
    checked_shares: Mapping[str, float] = field(default_factory=dict)

    @property
    def is_claim(self) -> bool:
        """Whether a claim's script controlled the clients."""
        return self.run.info.claim is not None

    @property
    def planned_partitions(self) -> set[TopicPartition]:
        """The partitions of the topics that run.json names."""
        topics = self.run.info.topics
        return {(t.name, number) for t in topics for number in range(t.partitions)}

    @cached_property
    def clients(self) -> Mapping[int, ClientEvidence]:
        """Every client that is in run.json or has a settings file, by process."""
        known = {client.process: client for client in self.run.info.clients}
        settings = client_settings(RunDir(self.run.path))
        return {
            process: ClientEvidence(
                process=process,
                role=known[process].role if process in known else None,
                mode=(known[process].mode if process in known else None)
                or settings.get(process, {}).get("mode"),
                settings=settings.get(process, {}),
            )
            for process in sorted({*known, *settings})
        }

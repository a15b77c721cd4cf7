"""Everything about a run that is read without Spark."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from harness.history.seal import seal
from harness.journals.final_read import read_ends
from verifiers.facts.causes.internal_topics import internal_topics
from verifiers.facts.causes.loss_causes import (
    copies_destroyed,
    loss_causes,
    taken_commits,
    taken_notes,
)
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.causes.window import CauseWindow
from verifiers.facts.causes.windows import cause_windows
from verifiers.facts.replicas.copied import CopiedReplicas, read_copied
from verifiers.facts.timeline.builder import TimelineRows, read_rows
from verifiers.oracle.causes import Cause
from verifiers.oracle.circumstances import Circumstances
from verifiers.oracle.reasons import CLIENT_S
from verifiers.run_folder.folder import RunInput, read_run
from verifiers.run_folder.sealed import SealedHistory, read_sealed
from verifiers.verdict.rulings import circumstances_of


@dataclass(frozen=True, slots=True, kw_only=True)
class LoadedRun:
    """A run that is ready for its Spark job."""

    run: RunInput
    history: SealedHistory
    copied: CopiedReplicas
    timeline: TimelineRows
    events: RunEvents
    windows: tuple[CauseWindow, ...]
    circumstances: Circumstances


def load_run(run_dir: Path) -> LoadedRun:
    """Load a run, sealing its raw history first if necessary. Errors are those of `read_run`."""
    run = read_run(run_dir)
    if (run.path / "history" / "raw").is_dir():
        seal(run.path)
        run = replace(run, ends=read_ends(run.path))
    copied = read_copied(run)
    timeline = read_rows(run, copied.replicas)
    events = RunEvents(run=run, timeline=timeline.timeline, truncations=copied.cuts)
    causes = loss_causes(events, copied.replicas)
    notes = taken_notes(causes)
    windows = cause_windows(events, causes)
    rows: dict[str, Sequence[Mapping[str, Any]]] = {
        "ceilings": _trusted_ceilings(timeline.rows["ceilings"], events, windows),
        "loss_causes": causes,
        "taken_commits": taken_commits(events),
        "clients": [{**row, **notes} for row in timeline.rows["clients"]],
    }
    circumstances = circumstances_of(
        run, copies_destroyed=copies_destroyed(events), internal_topics=internal_topics(events)
    )
    return LoadedRun(
        run=run,
        history=read_sealed(run.path),
        copied=copied,
        timeline=replace(timeline, rows={**timeline.rows, **rows}),
        events=events,
        windows=windows,
        circumstances=replace(circumstances, last_known_led=bool(events.last_known_leaders)),
    )


def _trusted_ceilings(
    ceilings: Sequence[Mapping[str, Any]], events: RunEvents, windows: Sequence[CauseWindow]
) -> list[Mapping[str, Any]]:
    """Leave out the high watermarks that do not bound earlier reads.

    A leader whose data was destroyed may restart with a lower one. One that an unclean election
    deposed may serve records that its successor lacks.
    """
    destroyed = {cut.topic_partition for _, cut in events.cuts if cut.cause}
    unclean = [window for window in windows if window.cause is Cause.UNCLEAN_ELECTION]

    def is_trusted(row: Mapping[str, Any]) -> bool:
        tp, since_ns = (row["topic"], row["partition"]), row["from_ns"] - round(CLIENT_S * 1e9)
        is_deposed = any(w.tp == tp and w.overlaps(since_ns, row["to_ns"]) for w in unclean)
        return tp not in destroyed and not is_deposed

    return list(filter(is_trusted, ceilings))

"""Everything about a run that is read without Spark."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from harness.core.app.queries import Queries
from harness.core.errors import UsageError
from harness.core.support.grouping import by_key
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
from verifiers.facts.replicas.truncations import Truncation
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


def load_run(run_dir: Path, queries: Queries | None = None, skip: Sequence[str] = ()) -> LoadedRun:
    """Load a run, sealing its raw history first if necessary. Errors are those of `read_run`."""
    run = _with_queries(read_run(run_dir), queries) if queries else read_run(run_dir)
    run = replace(run, info=replace(run.info, skip=tuple(sorted({*run.info.skip, *skip}))))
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
        "read_limits": _trusted_ceilings(timeline.rows["read_limits"], events, windows),
        "loss_causes": causes,
        "commit_truncations": taken_commits(events),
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


def _with_queries(run: RunInput, given: Queries) -> RunInput:
    if run.app is None or run.app.spec.queries is None:
        raise UsageError(
            f"{run.path} has no tables to query, because it ran without --app-expect and "
            "--app-where."
        )
    spec = replace(run.app.spec, queries=given.completed_by(run.app.spec.queries))
    if given.where and not spec.stated_rule:
        raise UsageError("With several outputs, --app-where needs a run with --app-require.")
    return replace(run, app=replace(run.app, spec=spec))


def _trusted_ceilings(
    ceilings: Sequence[Mapping[str, Any]], events: RunEvents, windows: Sequence[CauseWindow]
) -> list[Mapping[str, Any]]:
    """Leave out the high watermarks that do not bound earlier reads.

    A leader whose data was destroyed may restart with a lower one, and begin its epoch again at a
    lower offset. One that an unclean election deposed may serve records that its successor lacks.
    """
    cuts = by_key((each for each in events.cuts if each[1].cause), lambda c: c[1].topic_partition)
    intact_until_ns = {tp: _last_intact_sample_ns(events, *own[0]) for tp, own in cuts.items()}
    lowest = {tp: min(cut.to for _, cut in own) for tp, own in cuts.items()}
    unclean = [window for window in windows if window.cause is Cause.UNCLEAN_ELECTION]

    def is_trusted(row: Mapping[str, Any]) -> bool:
        tp, since_ns = (row["topic"], row["partition"]), row["from_ns"] - round(CLIENT_S * 1e9)
        is_deposed = any(w.tp == tp and w.overlaps(since_ns, row["to_ns"]) for w in unclean)
        is_intact = tp not in cuts or (
            row["asked_ns"] <= intact_until_ns[tp]
            and (row["leader_epoch"] == 0 or row["epoch_start"] < lowest[tp])
        )
        return is_intact and not is_deposed

    return list(filter(is_trusted, ceilings))


def _last_intact_sample_ns(events: RunEvents, at_ns: int, cut: Truncation) -> int:
    """Return until when every high watermark request was answered before a truncating fault."""
    fault = events.fault_on(cut.broker, at_ns)
    began_ns = min(at_ns, fault.decided_ns) if fault else 0
    samples = events.watermarks.get(cut.topic_partition, ())
    return min([began_ns, *(s.asked_ns for s in samples if s.answered_ns >= began_ns)]) - 1

"""The openings and follow-up runs that a store has had, so that a search continues from there."""

import logging
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from harness.core.errors import HistoryUnreadable, KafkaChaosError
from harness.journals.run_dir import (
    RunDir,
    canonical_json,
    read_lines,
    read_object,
    write_atomically,
)
from harness.journals.run_info import read_info
from harness.run.step_limits import OUT_OF_TIME
from kafka_chaos.campaigns.shared.campaign import EXECUTED, campaigns_in, stored_settings
from kafka_chaos.campaigns.shared.repetitions import AGAIN, RETRY

log = logging.getLogger(__name__)

_EARLIER = "earlier.json"


def earlier_runs(folder: Path) -> dict[str, int]:
    """Return, by purpose, the number of runs before a search began."""
    return read_object(folder / _EARLIER) if (folder / _EARLIER).is_file() else {}


def record_earlier_runs(folder: Path) -> None:
    """Count for a new search the runs of the store's other searches with its flags and shard.

    If one of them had the same seed and workload, its counts are taken, so that the seed repeats
    its runs.
    """
    own, counts = stored_settings(folder), Counter[str]()
    for other in campaigns_in(folder.parent, "*-search-*"):
        try:
            settings = stored_settings(other)
            if other == folder or _subject(settings) != _subject(own):
                continue
            if all(settings.get(name) == own[name] for name in ("seed", "flags")):
                counts = Counter(earlier_runs(other))
                break
            counts.update(_completed(other))
        except HistoryUnreadable as error:
            log.warning("The openings of %s may be repeated: %s", other.name, error)
    write_atomically(folder / _EARLIER, canonical_json(counts))


def _subject(settings: Mapping[str, Any]) -> object:
    # A purpose names its workload, so `--workload all` shares the counts of the single ones.
    return settings.get("shard"), {**settings.get("flags", {}), "workload": None}


def _completed(folder: Path) -> Iterator[str]:
    lines = list(read_lines(folder / EXECUTED))
    # The first run counts in any case, or a very short search would never get past it.
    if len(lines) > 1 and _was_shortened(folder.parent / lines[-1]["run"]):
        lines.pop()
    for line in lines:
        is_first = not (line.get("stopped") or line["settings"].keys() & {AGAIN, RETRY})
        if is_first and (purpose := line["settings"].get("purpose")):
            yield purpose


def _was_shortened(run: Path) -> bool:
    # The user may have deleted the run's folder.
    with suppress(KafkaChaosError):
        return any(step.reason == OUT_OF_TIME for step in read_info(RunDir.open(run)).skipped_steps)
    return False

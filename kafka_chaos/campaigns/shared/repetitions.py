"""Repeat a run that found something, to measure how reliably the finding reproduces."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from kafka_chaos.campaigns.shared.campaign import Cell, key_of
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult

REPEATS = 3
AGAIN = "again"
"""The extra setting of a repetition: its number."""
RETRY = "retry"
"""The extra setting of a search's second attempt at a run that lacked evidence."""
DESIGN = "design"
"""The setting that only a lane has."""
IS_THIN = "is_thin"
"""Marks a lane that was only too short for its faults, so that another attempt would not help."""


def with_repetitions(
    cells: Iterator[Cell[ScenarioResult]],
    *,
    results: Callable[[], Sequence[ScenarioResult]],
    is_wanted: Callable[[ScenarioResult], bool],
) -> Iterator[Cell[ScenarioResult]]:
    """Yield the cells, inserting `REPEATS` repetitions as soon as a result `is_wanted`.

    `results` returns the results so far. A cell without `again` is never repeated.
    """
    waiting: list[Cell[ScenarioResult]] = []
    for cell in cells:
        yield cell
        waiting.append(cell)
        verified = {key_of(result.settings): result for result in results() if not result.stopped}
        for earlier in tuple(waiting):
            result = verified.get(earlier.key)
            if result is None:
                continue
            waiting.remove(earlier)
            if earlier.again is not None and is_wanted(result):
                yield from map(earlier.again, range(1, REPEATS + 1))


def numbered(settings: Mapping[str, Any], again: int | None) -> dict[str, Any]:
    """Return the settings of a run, or of its repetition number `again`."""
    return {**settings} if again is None else {**settings, AGAIN: again}


def topic_of(number: int, again: int | None) -> str:
    """Return a unique topic name, because runs share clusters."""
    return f"run-{number}" if again is None else f"run-{number}-again-{again}"


def firsts(results: Sequence[ScenarioResult]) -> list[ScenarioResult]:
    """Return the runs that are not repetitions."""
    return [result for result in results if AGAIN not in result.settings]


def repetitions(run: ScenarioResult, results: Sequence[ScenarioResult]) -> list[ScenarioResult]:
    key = key_of(run.settings)
    return [
        result
        for result in results
        if AGAIN in result.settings
        and not result.is_inconclusive_stop
        and key_of({k: v for k, v in result.settings.items() if k != AGAIN}) == key
    ]

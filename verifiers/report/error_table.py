"""The result of `error_sweep`, as a line and as a table of API against error."""

from collections import Counter
from collections.abc import Sequence

from harness.core.kafka.apis import api_key
from harness.core.support.grouping import by_key
from harness.journals.verdict import ERROR_OUTCOMES, ErrorCell
from verifiers.report import units

_MAX_NAMED = 3


def error_name(cell: ErrorCell) -> str:
    return f"{cell.error}, once performed" if cell.is_performed else cell.error


def error_line(cells: Sequence[ErrorCell]) -> list[str]:
    """Return the counts by outcome and the errors that failed; nothing without a table."""
    counts = Counter(cell.outcome for cell in cells)
    outcomes = ", ".join(f"{counts[each]} {each}" for each in ERROR_OUTCOMES if counts[each])
    failed = [f"{cell.api} {cell.error}" for cell in cells if cell.outcome == "failed"]
    apis = units.counted(len({cell.api for cell in cells}), "API")
    named = f"; failed after {', '.join(failed[:_MAX_NAMED])}" if failed else ""
    return [f"errors of {apis}: {outcomes}{named}"] if cells else []


def error_rows(
    cells: Sequence[ErrorCell],
) -> tuple[list[str], list[tuple[str, list[ErrorCell | None]]]]:
    """Return the APIs, and for each error its cell under each of them."""
    apis = sorted({cell.api for cell in cells}, key=api_key)
    ordered = sorted(cells, key=lambda cell: (cell.kind != "retriable", error_name(cell)))
    return apis, [
        (name, [next((cell for cell in own if cell.api == api), None) for api in apis])
        for name, own in by_key(ordered, error_name).items()
    ]

"""Rendering shared by the campaigns' pages."""

from collections import Counter
from collections.abc import Sequence
from enum import Enum
from pathlib import Path
from typing import Any

from verifiers.report.templates import page_template

MARKS = {"VALID": "✓", "CONFIRMED": "✓", "INVALID": "✗", "REFUTED": "✗", "UNKNOWN": "?"}


def render(template: str, **values: Any) -> str:  # noqa: ANN401 (what the template shows)
    """Render a campaign template. HTML is escaped, and an undefined value is an error."""
    page = page_template(Path(__file__).parents[1] / "templates" / template)
    return page.render(marks=MARKS, **values)


def tally(noun: str, outcomes: Sequence[Enum], kinds: type[Enum], *, remark: str = "") -> str:
    """Return counts by outcome, such as "3 runs: 2 VALID, 1 UNKNOWN, 0 INVALID"."""
    counts = Counter(outcomes)
    plural = "" if len(outcomes) == 1 else "s"
    parts = ", ".join(f"{counts[kind]:,} {kind.name}" for kind in kinds)
    return f"{len(outcomes):,} {noun}{plural}{remark}: {parts}"

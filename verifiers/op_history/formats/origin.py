"""What the verifier must know about the files that an op history was converted from."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Literal


@dataclass(frozen=True, slots=True, kw_only=True)
class ToolLogs:
    """Output of Kafka's verifiable tools and of kcat, which is verified as one history."""

    produced: Sequence[Path | str]
    consumed: Sequence[Path | str]

    def __str__(self) -> str:
        def first_of(paths: Sequence[Path | str]) -> str:
            return f"{paths[0]} and {len(paths) - 1:,} more" if paths[1:] else str(paths[0])

        return " + ".join(first_of(paths) for paths in (self.produced, self.consumed) if paths)


HistoryInput = Path | str | ToolLogs


def files_of(history: HistoryInput) -> Sequence[Path | str]:
    return [*history.produced, *history.consumed] if isinstance(history, ToolLogs) else [history]


@dataclass(frozen=True, slots=True, kw_only=True)
class Origin:
    """The input of a converted history.

    Attributes:
        pieces: the files of the converted history, if it can have several. Each has whole keys.
        lines: the number of lines in the user's files.
        line_numbers: the user's line for each converted line; empty if they do not correspond.
        subscribed: a Jepsen test used consumer groups, which implies `--subscribe`.
        notes: facts for the user that do not affect the verdict.
        missing_evidence: reasons for UNKNOWN.
        assumed_sends: `info` sends that were added for records of an unlogged producer.
        explain: turns the fields of an example into the user's terms.
    """

    format: Literal["json", "edn", "tool-logs"] = "json"
    pieces: tuple[str, ...] = ()
    lines: int | None = None
    line_numbers: Sequence[int] = ()
    subscribed: bool = False
    notes: tuple[str, ...] = ()
    missing_evidence: tuple[str, ...] = ()
    assumed_sends: int = 0
    explain: Callable[[Mapping[str, Any]], Mapping[str, Any]] | None = None

    @property
    def is_tool_logs(self) -> bool:
        return self.format == "tool-logs"

    def line_of(self, converted_line: int) -> int:
        return self.line_numbers[converted_line - 1] if self.line_numbers else converted_line

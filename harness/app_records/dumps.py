"""Reads the dumps of a run in one format, which the baseline decides (docs/reference/dumps.md)."""

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import replace
from itertools import islice
from typing import NoReturn

from harness.app_records.bulk_dumps import Bulk
from harness.app_records.columns import MAX_FIELDS
from harness.app_records.json_dumps import JsonFormat, is_json, unique_names
from harness.app_records.rows import Decoded
from harness.app_records.text_dumps import FOOTER, TextFormat, is_number_text, rows_of
from harness.app_records.text_tables import BARS, COMMAS, DIALECTS, TABS, Dialect, usual_dialect
from harness.core.app.model import values_of_ids
from harness.core.app.queries import Queries
from harness.core.errors import UsageError
from harness.core.secrets.masking import MASKS
from harness.core.support.input_limits import MAX_NESTING, nesting
from harness.core.support.user_text import text_of

_SAMPLE_ROWS = 10_000
_ADVICE = (
    "Print JSON lines, or CSV or tab-separated text with a header: psql --csv, mysql --batch, "
    "sqlite3 -json, clickhouse-client --format JSONEachRow, or mongoexport."
)
_NO_NAME = re.compile(r"[\d\s:.+-]*|\d{4}-\d\d-\d\d.*")
_DRAWN = re.compile(
    r"(?m)^(?:\x1b\[\d*m| )*(?:[+|:]*-[-+|: ]*-[-+|: ]*-[+|:]*\s*$|[\u2500-\u257f]{2}"
    r"|-\[ RECORD |\*+ 1\. row)"
)
_PADDED = re.compile(r" [^\t,;|]*| .* \| .*|[^\t,;|]*[^\s,;|]  [^\t|]*| *\w+ = .*")
_NOT_MYSQL = re.compile(r"(?i)clickhouse-|clickhouse (client|local)|\bto\s+stdout")
_ESCAPED_NULL = re.compile(r"(?m)(^|\t)\\N(\t|\r?$)")
_TYPE = re.compile(r"(U?Int|Float)\d+|String|Date(Time)?|UUID|Bool|[A-Z]\w+\(.*\)")


class DumpReader:
    """The first dump with two rows decides the format, or else the last one before `settle`.

    The dump's `command` and the `queries` decide only what the dump leaves open.
    """

    def __init__(self, command: str = "", queries: Queries | None = None) -> None:
        self._command = command
        self._queries = (queries.actual or queries.where or "") if queries else ""
        self.format: JsonFormat | TextFormat | None = None
        self._is_settled = False
        self._doubt: UsageError | None = None

    def read(self, content: bytes) -> list[Decoded]:
        """Return the rows. A line that cannot be read is a row without a decoded object.

        Raises:
            UsageError: the format is not yet decided, and this dump has none that can be read.
        """
        text = _text_of(content)
        if not (lines := _filled(text.split("\n"))):
            return []
        self._doubt = None
        rows: list[Decoded] = (
            self.format.read(text) if self.format else [(line.encode(), None) for line in lines]
        )
        if _unread(rows) is not None and not (self._is_settled and self.format):
            try:
                rows = self._decide(text, lines)
            except UsageError as error:
                # The next dump may show what a single line does not.
                self._doubt = error
                if len(lines) > 1 and not self._is_settled:
                    raise
        self._is_settled |= len(rows) > 1
        return rows

    def read_bulk(self, content: bytes) -> Bulk | None:
        """Return the same rows as `read`, far faster; None if it has to be called instead."""
        text = _text_of(content)
        try:
            head = _filled(text.split("\n", _SAMPLE_ROWS)[:_SAMPLE_ROWS])
            chosen = self.format or (self._format_of(text, head) if head else None)
        except UsageError:
            return None
        bulk = chosen and chosen.read_bulk(text)
        if not bulk or len(bulk.values) < 2:
            return None
        is_decided = self._is_settled and self.format
        if not is_decided and (_unread(bulk.samples) is not None or _excess(bulk.samples)):
            return None
        self.format, self._is_settled, self._doubt = chosen, True, None
        return bulk

    def settle(self) -> None:
        """End the baseline. Raise UsageError if its last dump could not be read."""
        doubt, self._is_settled = None if self._is_settled else self._doubt, True
        if doubt:
            raise doubt

    def _decide(self, text: str, lines: Sequence[str]) -> list[Decoded]:
        chosen = self._format_of(text, lines)
        rows = chosen.read(text)
        if (line := _unread(rows)) is not None and isinstance(chosen, JsonFormat):
            _refuse("This line of the dump is not JSON, or is not an object", line)
        if line is not None:
            _refuse("This line of the dump does not fit its other rows", line)
        if excess := _excess(rows):
            raise UsageError(f"The dump has {excess}. Print only those that the queries read.")
        self.format = chosen
        return rows

    def _format_of(self, text: str, lines: Sequence[str]) -> JsonFormat | TextFormat:
        return JsonFormat.of(lines, self._queries) if is_json(text) else self._text(text, lines)

    def _text(self, text: str, lines: Sequence[str]) -> TextFormat:
        body, footers = FOOTER.subn("", text)
        if not body.strip("\r\n "):
            _refuse("The dump has only a status line", lines[0])
        if _DRAWN.search("\n".join(lines[:2])) or all(map(_PADDED.fullmatch, lines)):
            _refuse("The dump is a table for display, whose padding hides the values", lines[0])
        dialect, width = _dialect(body, usual := usual_dialect(self._command))
        if dialect is TABS and usual is BARS:
            dialect = replace(BARS, separator="\t")
        elif dialect is TABS and (_NOT_MYSQL.search(self._command) or _ESCAPED_NULL.search(body)):
            dialect = replace(dialect, nulls=("\\N",))
        (line, cells), *rest = islice(rows_of(body, dialect, width), 2)
        first = [dialect.text_of(cell) or "" for cell in (cells if width > 1 else [line])]
        names = [f"c{number}" for number in range(1, width + 1)]
        has_header = bool(footers) or self._is_header(first, names)
        if has_header and rest and all(_TYPE.fullmatch(n.strip('"')) for n in rest[0][1] or [""]):
            _refuse("The second line of the dump has types, and not values", rest[0][0])
        return TextFormat(
            dialect=dialect,
            names=unique_names(map(str.strip, first)) if has_header else names,
            header=line if has_header else None,
            has_footer=bool(footers),
        )

    def _is_header(self, cells: list[str], positions: list[str]) -> bool:
        """A row of words may be data too. Queries that read c1, c2, … and none of them say so."""
        if any(
            is_number_text(n) or _NO_NAME.fullmatch(n) or values_of_ids(n.encode()) for n in cells
        ):
            return False
        words = set(re.findall(r"\w+", re.sub(r"'[^']*'", "", self._queries.lower())))
        is_named = (words - set(positions)) & {cell.lower() for cell in cells}
        is_numbered = len(cells) > 1 and cells == positions
        return words.isdisjoint(positions) or bool(is_named) or is_numbered


def _text_of(content: bytes) -> str:
    text = text_of(content, errors="replace")
    return text if "\n" in text else text.replace("\r", "\n")


def _filled(lines: Iterable[str]) -> list[str]:
    return [line for line in lines if line.strip("\r ")]


def _excess(rows: Iterable[Decoded]) -> str:
    """Return what the first row that is over a limit has too many of, or ""."""
    for _, row in rows:
        if isinstance(row, dict) and len(row) > MAX_FIELDS:
            return f"{len(row)} columns, and the limit is {MAX_FIELDS}"
        if (levels := nesting(row)) > MAX_NESTING:
            return f"{levels} levels of nested values, and the limit is {MAX_NESTING}"
    return ""


def _dialect(text: str, usual: Dialect | None) -> tuple[Dialect, int]:
    """Return the dialect in which all rows have the same number of cells, and that number."""
    rows = {each: list(islice(rows_of(text, each), _SAMPLE_ROWS)) for each in DIALECTS}
    widths = {each: Counter(len(cells) for _, cells in rows[each]) for each in DIALECTS}
    fitting = [each for each in DIALECTS if len(widths[each]) == 1 and max(widths[each]) > 1]
    if fitting[1:] and TABS not in fitting and usual not in fitting:
        both = " or ".join(f"`{each.separator}`" for each in fitting)
        _refuse(f"The cells of the dump may be separated by {both}", rows[fitting[0]][0][0])
    if fitting:
        chosen = usual if usual and usual in fitting else fitting[0]
        return chosen, max(widths[chosen])
    for each in filter(None, [usual] if usual and not widths[TABS][2] else DIALECTS):
        if 2 * sum(n for width, n in widths[each].items() if width > 1) >= len(rows[each]) > 0:
            width = max((w for w in widths[each] if w > 1), key=widths[each].__getitem__)
            odd = next(line for line, cells in rows[each] if len(cells) != width)
            _refuse(f"This line of the dump lacks the {width} cells of its other rows", odd)
    is_csv = set(widths[COMMAS]) <= {1} and not re.search(r"\\|(?m:^NULL\r?$)", text)
    return usual or (COMMAS if is_csv else TABS), 1


def _unread(rows: Iterable[Decoded]) -> str | None:
    return next((content.decode() for content, decoded in rows if decoded is None), None)


def _refuse(cause: str, line: str) -> NoReturn:
    raise UsageError(f"{cause}:\n    {MASKS.apply(line)[:200].rstrip()}\n  {_ADVICE}")

"""Reads a dump whose rows are cells of text."""

import json
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field

import pyarrow as pa
import pyarrow.compute as pc

from harness.app_records.bulk_dumps import Bulk, lines_of, matches, with_rows
from harness.app_records.rows import Decoded
from harness.app_records.text_tables import Dialect

_NUMBER = re.compile(r"-?(0|[1-9]\d{0,37})(\.\d+)?|-?\d(\.\d+)?[eE][+-]?\d{1,3}", re.ASCII)
_SHORT_NUMBER = r"-?(?:0|[1-9]\d{0,17})(?:\.\d+)?"
_TAIL_CHARS = 1000
_NOT_FINITE = re.compile(r"NaN|nan|-?(Infinity|Inf|inf)")
FOOTER = re.compile(r"(?m)^\((\d+) rows?\)\s*\Z")


@dataclass(slots=True, kw_only=True)
class TextFormat:
    """Rows of cells. A cell has no type, so a column has numbers until one of its cells is not one.

    Attributes:
        header: the first line, if it has the names.
        texts: the names of the columns that have had text.
    """

    dialect: Dialect
    names: list[str]
    header: str | None
    has_footer: bool
    texts: set[str] = field(default_factory=set)

    def __str__(self) -> str:
        header = "without a header" if self.header is None else "with a header"
        return f"text {header}, with the columns {', '.join(self.names)}"

    def read(self, text: str) -> list[Decoded]:
        footer = FOOTER.search(text) if self.has_footer else None
        body = text[: footer.start()] if footer else text
        rows = list(rows_of(body, self.dialect, len(self.names)))
        unread = [rows[0][0]] if rows and self.header not in (None, rows[0][0]) else []
        del rows[: self.header is not None]
        if footer and int(footer[1]) != len(rows):
            unread.append(footer[0].strip())
        values = [self._values(*row) for row in rows]
        self._note_texts(values)
        return [
            *((line.encode(), None) for line in unread),
            *(
                self._stored(each) if each else (line.encode(), None)
                for each, (line, _) in zip(values, rows, strict=True)
            ),
        ]

    def read_bulk(self, text: str) -> Bulk | None:
        """Return the same rows as `read`; None if it has to be called instead."""
        footer = FOOTER.search(text, max(0, len(text) - _TAIL_CHARS)) if self.has_footer else None
        lines = pc.replace_substring_regex(
            lines_of(text[: footer.start()] if footer else text), "\r$", ""
        )
        lines = lines.filter(pc.invert(matches(lines, " *")))
        has_header, separator = self.header is not None, re.escape(self.dialect.separator)
        if (
            len(self.names) < 2
            or not len(lines)
            or (has_header and lines[0].as_py() != self.header)
        ):
            return None
        lines = lines[has_header:]
        cell = rf'[^{separator}"\\\x00-\x1f\x7f-\x{{10ffff}}]*'
        is_odd = pc.invert(matches(lines, separator.join([cell] * len(self.names))))
        odd = lines.filter(is_odd).to_pylist()
        # A quoted cell may span lines.
        rows = [row for line in odd for row in self.dialect.rows(f"{line}\r\n")]
        if (footer and int(footer[1]) != len(lines)) or not all(cells for _, cells in rows):
            return None
        values = [self._values(*row) for row in rows]
        blank = self.dialect.separator * (len(self.names) - 1)
        cells = pc.split_pattern(pc.if_else(is_odd, blank, lines), self.dialect.separator)
        columns = {name: pc.list_element(cells, n) for n, name in enumerate(self.names)}
        return self._bulk(columns, is_odd, list(zip(odd, values, strict=True)))

    def _bulk(
        self,
        columns: dict[str, pa.Array],
        is_odd: pa.Array,
        odd: Sequence[tuple[str, dict[str, str | None] | None]],
    ) -> Bulk | None:
        """`columns` has the plain cells, and empty ones in the rows that are `odd`."""
        nulls, places = pa.array(self.dialect.nulls, pa.large_string()), set[int]()
        parts: list[str | pa.Array] = []
        self._note_texts(values for _, values in odd)
        for name, cells in columns.items():
            is_null, is_empty = pc.is_in(cells, nulls), pc.equal(cells, "")
            is_number = matches(cells, _SHORT_NUMBER)
            others = cells.filter(pc.invert(pc.or_(pc.or_(is_null, is_empty), is_number)))
            if name not in self.texts and len(others):
                if all(map(is_number_text, pc.unique(others).to_pylist())):
                    return None
                self.texts.add(name)
            written = _joined('"', cells, '"')
            if name not in self.texts:
                written = pc.if_else(is_number, cells, written)
            parts += [
                f"{', ' if parts else '{'}{json.dumps(name)}: ",
                pc.if_else(is_null, "null", written),
            ]
            # The first cell of each kind shows its type.
            kinds = (
                is_null,
                is_empty,
                is_number,
                pc.and_(is_number, pc.match_substring(cells, ".")),
                pc.invert(pc.or_(is_null, is_empty)),
            )
            places |= {pc.index(pc.and_not(kind, is_odd), True).as_py() for kind in kinds}
        samples = [
            self._stored({n: self.dialect.text_of(own[at].as_py()) for n, own in columns.items()})
            for at in sorted(places - {-1})
        ]
        rows = [self._stored(each) if each else (line.encode(), None) for line, each in odd]
        return with_rows(Bulk(_joined(*parts, "}").cast(pa.large_binary()), samples), is_odd, rows)

    def _note_texts(self, rows: Iterable[dict[str, str | None] | None]) -> None:
        for each in filter(None, rows):
            self.texts.update(
                n for n in each.keys() - self.texts if not is_number_text(each[n] or "0")
            )

    def _values(self, line: str, cells: list[str]) -> dict[str, str | None] | None:
        cells = [line] if len(self.names) == 1 else cells
        if len(cells) != len(self.names):
            return None
        return dict(zip(self.names, map(self.dialect.text_of, cells), strict=True))

    def _stored(self, values: dict[str, str | None]) -> Decoded:
        """Numbers are stored as they were printed, so that 99.50 keeps its digits."""
        members, decoded = [], dict[str, object](values)
        for name, cell in values.items():
            if not cell or name in self.texts:
                written = json.dumps(cell)
            else:
                decoded[name] = int(cell) if cell.lstrip("-").isdigit() else float(cell)
                # JSON has no NaN and no infinity, but Spark reads them from strings.
                written = cell if cell[-1].isdigit() else f'"{json.dumps(float(cell))}"'
            members.append(f"{json.dumps(name)}: {written}")
        return f"{{{', '.join(members)}}}".encode(), decoded


def rows_of(text: str, dialect: Dialect, width: int = 0) -> Iterator[tuple[str, list[str]]]:
    """A blank line is a row only if the dump has one column."""
    return (row for row in dialect.rows(text) if width == 1 or row[0].strip(" "))


def _joined(*parts: str | pa.Array) -> pa.Array:
    own = (
        pa.scalar(each, pa.large_string()) if isinstance(each, str) else each
        for each in (*parts, "")
    )
    return pc.binary_join_element_wise(*own)


def is_number_text(cell: str) -> bool:
    return bool(_NUMBER.fullmatch(cell) or _NOT_FINITE.fullmatch(cell))

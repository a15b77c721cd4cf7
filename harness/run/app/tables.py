"""Copies the inputs and outputs of a program into the tables that the user's queries read."""

import json
from collections.abc import Collection, Iterable, Iterator
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from harness.app_records import rows as decoding
from harness.app_records.columns import Columns
from harness.app_records.dumps import DumpReader
from harness.app_records.finder import IdFinder
from harness.app_records.requests import request_rows
from harness.app_records.templates import ID_FORMS, id_as, placeholders_in
from harness.core.app.formats import AppFormats
from harness.core.app.model import BAD_INPUT_HEADER
from harness.history.tables import TableFile, TableRow, batches_of, state_batches
from harness.journals.app import TableCut
from harness.run.app.topic_reader import TopicReader
from harness.run.context import RunContext

_ID_MARK = r"(?i)kc[0-9a-f]{8}p|6b63-?4c05|\x05"
_MAY_BE_ID = rf"{_ID_MARK}|\d{{10,}}"
"""Each id has one match, or else a {number} may have one more."""


class Table:
    """The rows of one file. Ids are stored in the form that the first template gives them."""

    bulk_bytes = 100_000
    """A dump of this size is read in bulk."""

    def __init__(
        self, file: Path, formats: AppFormats, run_id: str, dumps: DumpReader | None = None
    ) -> None:
        self._file, self._formats, self._run_id = TableFile(file), formats, run_id
        self._dumps = dumps or DumpReader()
        used = placeholders_in(*next(iter(formats.inputs.values())).templates)
        self._id_form = next((form for form in ID_FORMS if form in used), "id")
        self.finder, self.columns = IdFinder(formats, run_id), Columns()
        self._kept = self._state = self._rows = self._unknown = 0
        self._ends: dict[int, int] = {}

    def cut(self) -> TableCut:
        (key, window), columns = self.columns.layouts[0], self.columns
        return TableCut(
            rows=self._rows - self._unknown,
            unknown=self._unknown,
            ends=dict(self._ends),
            key=key,
            window=window,
            value=columns.value,
            fields=columns.fields,
            without_fields=columns.without_fields,
        )

    def row(
        self, key: bytes | None, value: decoding.Decoded | None, ids: Iterable[int] = ()
    ) -> TableRow:
        """Return a row without its place, and note its columns."""
        content, decoded = value or (None, None)
        self.columns.add(key, content, decoded)
        return TableRow(0, 0, None, key, content, self._id_texts(ids))

    def _id_texts(self, ids: Iterable[int]) -> list[str]:
        return [id_as(self._id_form, self._run_id, each, self._formats.producers) for each in ids]

    def replace(self, rows: Iterable[TableRow]) -> None:
        """Store the current state of a dump, the feed or the endpoint."""
        self._file.truncate(self._kept)
        self._rows = self._unknown = 0
        self._append(row._replace(partition=self._state, offset=n) for n, row in enumerate(rows))
        self._write_state()

    def _write_state(self) -> None:
        self._ends = {self._state: self._rows}
        self._file.write()

    def keep(self) -> None:
        """Never replace the current rows, because the journal refers to them.

        The first call ends the baseline, and raises UsageError if its dump could not be read.
        """
        self._dumps.settle()
        self._kept, self._state = len(self._file), self._state + 1

    def _append(self, rows: Iterator[TableRow]) -> None:
        for batch in batches_of(rows):
            self._file.append(batch)
            self._rows += batch.num_rows
            self._unknown += batch["is_unknown"].true_count

    def take_dump(self, content: bytes) -> None:
        """Raises UsageError in the baseline, if the dump has no format that can be read."""
        bulk = self._dumps.read_bulk(content) if len(content) >= self.bulk_bytes else None
        if bulk is None:
            values = self._dumps.read(content)
            self.replace(self.row(None, each, self.finder.in_text(each[0])) for each in values)
            return
        for value, decoded in bulk.samples:
            self.columns.add(None, value, decoded)
        self._file.truncate(self._kept)
        for batch in state_batches(self._state, bulk.values, self._ids(bulk.values)):
            self._file.append(batch)
        self._rows, self._unknown = len(bulk.values), 0
        self._write_state()

    def _ids(self, values: pa.Array) -> pa.Array:
        """Return the ids of each line. Arrow finds a single one that has the form of the table."""
        texts = values.cast(pa.large_string())
        sample = id_as(self._id_form, self._run_id, 0, self._formats.producers)
        pattern = {"id": rf"{sample[:11]}\d\dn", "uuid": rf"{sample[:21]}\d\d-00"}.get(
            self._id_form
        )
        counts = pc.count_substring_regex(texts, _MAY_BE_ID if self.finder.forms else _ID_MARK)
        first = pc.extract_regex(texts, rf"(?P<id>{pattern or '$^'}\d{{10}})").flatten()[0]
        is_single = pc.and_(pc.equal(counts, 1), pc.is_valid(first))
        is_odd = pc.and_not(pc.greater(counts, 0), is_single)
        ends = np.concatenate([[0], np.cumsum(is_single.to_numpy(zero_copy_only=False))])
        singles = pa.ListArray.from_arrays(ends, first.filter(is_single).cast(pa.string()))
        odd = [self._id_texts(self.finder.in_text(v)) for v in values.filter(is_odd).to_pylist()]
        places = np.arange(len(values))
        places[is_odd.to_numpy(zero_copy_only=False)] = len(values) + np.arange(len(odd))
        return pa.concat_arrays([singles, pa.array(odd, singles.type)]).take(places)

    def take_requests(self, log: bytes) -> None:
        self.replace(self.row(*each) for each in request_rows(log.split(b"\n")[:-1], self.finder))

    def take_feed(self, log: bytes, acknowledged: Collection[int]) -> None:
        self.replace(
            self.row(None, decoding.plain(text.encode("latin-1")), [value])._replace(
                time_ms=time_ms, is_unknown=value not in acknowledged
            )
            for value, time_ms, text in map(json.loads, log.split(b"\n")[:-1])
        )


class TopicTable(Table):
    """It is read from the start of the topic, with `read_committed`."""

    def __init__(self, file: Path, formats: AppFormats, topic: str, context: RunContext) -> None:
        super().__init__(file, formats, context.run_id)
        self._topic, self._context = topic, context
        self._reader = TopicReader(topic, context)
        self._decode = decoding.ValueDecoder(formats, topic)
        self._decode_key = decoding.KeyDecoder(formats, topic)

    def read(self) -> str:
        """Add the new records; return why some may be missing, or ""."""
        cluster, reader, topic = self._context.cluster, self._reader, self._topic
        ends, before = cluster.log_ends(topic), self._rows
        self._append(
            self._row_of(message)
            for message in reader.read(ends)
            if BAD_INPUT_HEADER not in dict(message.headers() or ()) or not self._is_input
        )
        self._ends = dict(reader.positions)
        if self._rows > before or not self._rows:
            self._file.write()
        if not ends or len(ends) < cluster.partition_count(topic):
            return f"The end of {topic} is not known."
        return " ".join(
            f"{topic}-{number} was read to offset {reader.positions.get(number, 0):,} of "
            f"{ends[number]:,}; an open transaction may block it."
            for number in reader.behind(ends)[:1]
        )

    @property
    def _is_input(self) -> bool:
        return self._topic in self._formats.inputs

    def _row_of(self, message: Any) -> TableRow:  # noqa: ANN401 (the client's type)
        value = None if message.value() is None else self._decode(message.value())
        key = self._decode_key(message.key())
        return self.row(key, value, self.finder.in_record(message))._replace(
            partition=message.partition(), offset=message.offset(), time_ms=message.timestamp()[1]
        )

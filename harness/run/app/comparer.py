"""Executes the user's queries during a run, in a process with a Spark session of its own.

There, a query that never ends can be killed, and Spark's environment does not reach the program.
"""

import sys
import threading
from contextlib import closing
from pathlib import Path

from harness.app_records import rows
from harness.app_records.render import Renderer
from harness.app_records.schema import load_schema
from harness.app_records.templates import SAMPLE_RUN
from harness.core.app.event_clock import CLOSING_INPUTS
from harness.core.app.formats import AppFormats
from harness.core.app.model import FEED, AppSpec
from harness.core.errors import EnvironmentBroken, UsageError
from harness.history.tables import table_file
from harness.host.temporary import owned_folder
from harness.journals.app import AppCompared
from harness.journals.comparison import Request, Response
from harness.journals.parsing import parse
from harness.journals.records import as_json
from harness.processes.child import ChildFailed, ChildProcess, ChildTimeout
from harness.run.app.tables import Table

_MODULE = "verifiers.facts.results.server"
_QUERY_S = 600.0


class Comparer:
    def __init__(self) -> None:
        self._child = ChildProcess([sys.executable, "-m", _MODULE], cwd=Path(__file__).parents[3])

    def compare(self, request: Request, stop: threading.Event | None = None) -> Response:
        """Raises EnvironmentBroken if Spark does not start, or has ended."""
        try:
            response = self._child.ask(
                as_json(request), timeout_s=_QUERY_S, what="Spark to execute the queries", stop=stop
            )
        except ChildTimeout:
            return Response(error=f"The queries did not end within {_QUERY_S:g} s.")
        except ChildFailed as error:
            raise EnvironmentBroken(f"Spark could not execute the queries: {error}") from error
        return parse(Response, response)

    def close(self) -> None:
        """Give Spark time to remove its temporary files."""
        self._child.close(grace_s=10)


def check_queries(spec: AppSpec, formats: AppFormats) -> Response:
    """Execute the queries on sample inputs, and return the expected rows, or raise UsageError."""
    with owned_folder("queries") as folder, closing(Comparer()) as comparer:
        cuts = {
            name: _sample(table_file(folder, number), name, formats).cut()
            for number, name in enumerate(spec.tables)
        }
        compared = AppCompared(time_ns=0, tables=cuts)
        result = comparer.compare(
            Request(folder=str(folder), spec=spec, compared=compared, is_sample=True)
        )
    if result.error:
        raise UsageError(result.error)
    return result


def _sample(file: Path, name: str, formats: AppFormats) -> Table:
    table, path = Table(file, formats, SAMPLE_RUN), formats.schemas.get(name)
    if name not in formats.inputs:
        table.columns.fields = dict.fromkeys(
            load_schema(path).field_names() if path else (), "null"
        )
        table.replace(())
        return table
    render, decode = Renderer(formats, name, SAMPLE_RUN), rows.ValueDecoder(formats, name)
    decode_key = rows.KeyDecoder(formats, name)
    records = list(map(render, range(CLOSING_INPUTS)))
    table.replace(
        table.row(
            None if name == FEED else decode_key(each.key), decode(each.value), [value]
        )._replace(time_ms=each.time_ms)
        for value, each in enumerate(records)
    )
    return table

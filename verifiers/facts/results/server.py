"""The process that compares results for a run in progress: one JSON line in, and one out."""

import json
import sys
from dataclasses import replace
from pathlib import Path

from pyspark.sql import DataFrame, SparkSession

from harness.core.errors import SparkEnded, UsageError
from harness.history.tables import table_file
from harness.host.niceness import VERIFIER_NICENESS, lower_priority
from harness.journals.app import AppCompared
from harness.journals.comparison import Request, Response
from harness.journals.parsing import parse
from harness.journals.records import as_json
from verifiers.facts.results.changes import since
from verifiers.facts.results.damage import check_outputs
from verifiers.facts.results.parsed import ParsedTopics
from verifiers.facts.results.queries import Outcome, ResultQueries, first_rows, summary
from verifiers.facts.results.samples import compare_samples, warnings
from verifiers.spark.session import has_run_out_of_memory, in_service, open_session, tuned

_HEAP_MIB = 1024
_NO_MEMORY = (
    f"The queries need more than the {_HEAP_MIB:,} MiB of memory that Spark has during a run. "
    "Check the conditions of their joins, and what they collect into arrays."
)


class Server:
    """Responds to the requests of one run."""

    def __init__(self, spark: SparkSession, first: Request) -> None:
        files = [str(table_file(Path(first.folder), n)) for n in range(len(first.spec.tables))]
        self._queries = ResultQueries(spark, first.spec, files)
        self._previous: tuple[AppCompared, DataFrame] | None = None
        self._latest: tuple[AppCompared, DataFrame] | None = None
        self._readings = first.readings

    def respond(self, request: Request) -> Response:
        queries, compared = self._queries, request.compared
        if request.is_next:
            self._previous = self._latest
        if request.readings != self._readings:
            queries.parsed, self._readings = ParsedTopics(queries.spark), request.readings
        try:
            if request.tests_queries:
                return Response(outputs=check_outputs(queries, compared))
            with tuned(queries.spark, rows=sum(cut.rows for cut in compared.tables.values())):
                if not request.is_sample:
                    response = self._summary(queries.compare(compared, request.control), compared)
                else:
                    outcome = compare_samples(queries, compared)
                    rows, outputs = (
                        first_rows(outcome.differences),
                        check_outputs(queries, compared),
                    )
                    response = Response(rows=rows, expected=outcome.expected, outputs=outputs)
            return replace(response, warnings=list(warnings(queries, compared)))
        except UsageError as error:
            return Response(error=str(error))

    def _summary(self, outcome: Outcome, compared: AppCompared) -> Response:
        rows = since(self._queries, outcome.differences, compared, self._previous)
        new = forbidden = rows.where(self._queries.is_forbidden())
        self._latest = compared, forbidden
        if self._previous is not None:
            new = new.join(
                self._previous[1].select("row", "signature"), ["row", "signature"], "anti"
            )
        response = summary(new, outcome.expected, rows)
        resets = new.where("is_reset").count() if response.count else 0
        return replace(response, is_right=forbidden.isEmpty(), is_reset=2 * resets > response.count)


def main() -> None:
    lower_priority(VERIFIER_NICENESS)
    spark, server = open_session(heap_mib=_HEAP_MIB), None
    for line in sys.stdin:
        request = parse(Request, json.loads(line))
        try:
            with in_service(spark):
                server = server or Server(spark, request)
                response = server.respond(request)
        except SparkEnded:
            if not has_run_out_of_memory():
                raise
            response = Response(error=_NO_MEMORY)
        sys.stdout.write(json.dumps(as_json(response)) + "\n")
        sys.stdout.flush()
    spark.stop()


if __name__ == "__main__":
    main()

"""The process that compares results for a run in progress: one JSON line in, and one out."""

import json
import sys
from pathlib import Path

from pyspark.sql import DataFrame, SparkSession

from harness.core.errors import UsageError
from harness.history.tables import table_file
from harness.host.niceness import VERIFIER_NICENESS, lower_priority
from harness.journals.comparison import Request, Response
from harness.journals.parsing import parse
from harness.journals.records import as_json
from verifiers.facts.results.queries import Outcome, ResultQueries, summary
from verifiers.spark.session import open_session, tuned

_HEAP_MIB = 1024


class Server:
    """Responds to the requests of one run."""

    def __init__(self, spark: SparkSession, first: Request) -> None:
        files = [str(table_file(Path(first.folder), n)) for n in range(len(first.spec.tables))]
        self._queries = ResultQueries(spark, first.spec, files)
        self._previous: DataFrame | None = None
        self._latest: DataFrame | None = None

    def respond(self, request: Request) -> Response:
        queries = self._queries
        if request.is_next:
            self._previous = self._latest
        try:
            with tuned(queries.spark, rows=sum(t.rows for t in request.compared.tables.values())):
                compare = queries.compare_samples if request.is_sample else queries.compare
                return self._summary(compare(request.compared))
        except UsageError as error:
            return Response(error=str(error))

    def _summary(self, outcome: Outcome) -> Response:
        new = self._latest = outcome.differences.where(self._queries.is_forbidden())
        if self._previous is not None:
            new = new.join(self._previous, ["row", "signature"], "anti")
        return summary(new, outcome.expected)


def main() -> None:
    lower_priority(VERIFIER_NICENESS)
    spark, server = open_session(heap_mib=_HEAP_MIB), None
    for line in sys.stdin:
        request = parse(Request, json.loads(line))
        server = server or Server(spark, request)
        sys.stdout.write(json.dumps(as_json(server.respond(request))) + "\n")
        sys.stdout.flush()
    spark.stop()


if __name__ == "__main__":
    main()

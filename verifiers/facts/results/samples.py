"""Checks a user's queries before a run, on sample inputs and empty outputs."""

import re
from collections.abc import Iterator
from dataclasses import replace

from harness.core.app.outputs import output_text
from harness.core.app.queries import table_name
from harness.core.errors import UsageError
from harness.journals.app import AppCompared
from verifiers.facts.results.differences import differences
from verifiers.facts.results.errors import QueryError, failure_of
from verifiers.facts.results.queries import Outcome, ResultQueries

_OWN_COLUMNS = ("key", "value", "partition", "offset", "timestamp")


def compare_samples(queries: ResultQueries, samples: AppCompared) -> Outcome:
    """Return the differences, or raise UsageError.

    An output without a schema gets the columns that a query names.
    """
    _check_quotes(queries, samples)
    untyped = [name for name in queries.spec.outputs if not samples.tables[name].fields]
    guessed: list[str] = []
    while True:
        try:
            outcome = queries.compare(samples)
            break
        except QueryError as error:
            if not untyped or error.subject != "--app-actual" or error.is_certain:
                raise
            if error.column is None or error.column in guessed:
                # Only records can show whether a field is a struct, or which table has it.
                expected = queries.expected(samples)
                rows, count = differences(expected, expected.limit(0), ())
                return Outcome(differences=rows, expected=count)
            guessed.append(error.column)
        fields = dict.fromkeys(guessed, "null")
        cuts = {name: replace(samples.tables[name], fields=fields) for name in untyped}
        samples = replace(samples, tables={**samples.tables, **cuts})
    if outcome.expected and outcome.differences.isEmpty() and _have_effect(queries, samples):
        raise UsageError(
            f"The queries agree although {output_text(queries.spec.outputs)} is empty, so they "
            "would not notice a loss. Take the rows of --app-actual from the output, and those of "
            "--app-expect from the input."
        )
    return outcome


def _have_effect(queries: ResultQueries, samples: AppCompared) -> bool:
    """Return whether the samples change the expected result. A rare input may not be among them."""
    cuts = {name: replace(cut, ends={}) for name, cut in samples.tables.items()}
    with failure_of("--app-expect"):
        some, none = (queries.results(each)[0] for each in (samples, replace(samples, tables=cuts)))
        return not differences(some, none, ())[0].isEmpty()


def _check_quotes(queries: ResultQueries, samples: AppCompared) -> None:
    """In Spark, "name" is text, although other databases take it for a column."""
    for flag, text in queries.texts().items():
        reads = queries.reads_of(flag, text)
        fields = {
            f.lower() for name in queries.tables_of(reads) for f in samples.tables[name].fields
        }
        for name in re.findall(r'(?<!\[)"([^"]+)"', re.sub(r"'[^']*'|`[^`]*`|--.*", "", text)):
            if name.lower() in {*fields, *_OWN_COLUMNS} - reads.columns:
                raise UsageError(
                    f'In {flag}, "{name}" is text, and not a column. Write the column in '
                    f"backticks, as `{name}`, or the text in single quotes."
                )


def warnings(queries: ResultQueries, compared: AppCompared) -> Iterator[str]:
    """Yield a warning for each field that a query may have taken for the record's own column."""
    for flag, text in queries.texts().items():
        reads = queries.reads_of(flag, text)
        for table in sorted(queries.tables_of(reads)):
            for name in map(str.lower, compared.tables[table].fields):
                if name in _OWN_COLUMNS and name in reads.columns:
                    yield (
                        f"In {flag}, `{name}` is a field in the values of {table_name(table)}. For "
                        f"the record's {name}, write `_{name}`."
                    )

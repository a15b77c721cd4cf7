"""The messages between a run and the process that executes the user's queries for it."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from harness.core.app.model import AppSpec
from harness.core.app.outputs import output_text
from harness.core.app.queries import ROUNDING_FIX, UNREADABLE, Queries
from harness.core.support.text import visible
from harness.journals.app import AppCompared
from harness.journals.verdict_sections import DifferentRow, OutputCheck

CONSOLE_ROWS = 5


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """Compare the tables below `folder`.

    Attributes:
        control: the baseline's comparison, once it is over. The outputs must keep its types.
        tests_queries: do not compare, but damage the outputs and return `Response.outputs`.
        is_sample: the inputs are samples, and the outputs are empty.
        is_next: the previous request was the last one of its comparison.
        readings: changes whenever the topics are read again from their start.
    """

    folder: str
    spec: AppSpec
    compared: AppCompared
    control: AppCompared | None = None
    tests_queries: bool = False
    is_sample: bool = False
    is_next: bool = False
    readings: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Response:
    """The forbidden differences that the previous comparison did not have.

    Attributes:
        count, digest, rows: their number, a hash of all, and the first ones.
        expected: the number of expected rows.
        is_right: no difference of an earlier comparison is left either.
        is_reset: most of them have started from zero.
        rounded: without any of them, the first rows that 32-bit floats could explain.
        error: why a query failed.
        outputs: what the queries notice in each output.
        warnings: about names that a query may have confused.
    """

    count: int = 0
    digest: int = 0
    rows: Sequence[DifferentRow] = ()
    expected: int = 0
    is_right: bool = True
    is_reset: bool = False
    rounded: Sequence[DifferentRow] = ()
    error: str = ""
    outputs: Sequence[OutputCheck] = ()
    warnings: Sequence[str] = ()

    def control_problem(self, compared: AppCompared, spec: AppSpec) -> str:
        """Return the message of a usage error if this is the result of the baseline, or ""."""
        inputs = sum(compared.tables[name].rows for name in spec.inputs)
        flag = "--app-where" if spec.queries and spec.queries.where else "--app-expect"
        empty = [name for name in spec.outputs if not compared.tables[name].rows]
        nothing = [f"  Nothing was written to {output_text(empty)}."] * bool(empty)
        if self.error:
            return "\n".join([self.error, *nothing])
        if not self.expected:
            return f"{flag} gives no row for {inputs:,} inputs, so the run would prove nothing."
        if self.rounded:
            return "\n  ".join(
                [
                    "Without any fault, rows differ by no more than rounding.",
                    *row_lines(self.rounded),
                    ROUNDING_FIX,
                ]
            )
        if not self.count:
            return ""
        if unreadable := [row for row in self.rows if row["kind"] == UNREADABLE]:
            return (
                f"Without any fault, {unreadable[0]['row']} is no JSON object, although the "
                f"queries read its fields: {visible(unreadable[0]['actual'])}\n  If the output "
                "mixes formats on purpose, read the fields with get_json_object(value, '$.name')."
            )
        return "\n".join(
            [
                f"Without any fault, {self.count:,} rows differ from the "
                f"{self.expected:,} that {flag} "
                f"gives for {inputs:,} inputs. The queries do not describe this program.",
                *(f"  {line}" for line in (*row_lines(self.rows), *map(str.strip, nothing))),
                *(f"  {line}" for line in self.warnings),
                *(f"  {line}" for line in self._hints(spec)),
            ]
        )

    def _hints(self, spec: AppSpec) -> Iterator[str]:
        kinds, expect = {row["kind"] for row in self.rows}, (spec.queries or Queries()).expect
        if kinds & {"unexpected", "too-high"}:
            yield "The program must start with an empty result."
        if expect and "missing" in kinds and not spec.close_windows_s:
            yield "If it writes only closed windows, give --app-close-windows."
        if expect and spec.close_windows_s and "is_closing" not in expect.lower():
            yield "Leave out the inputs that close the windows: WHERE NOT is_closing."
        if expect and all("." in row["difference"] for row in self.rows):
            yield "If the program rounds its fractions, give --app-tolerance."
        if spec.side_inputs and kinds & {"missing", "different"}:
            yield "Reference data is written first, so the program must read it from the beginning."


def row_lines(rows: Sequence[DifferentRow]) -> list[str]:
    """Return the first differences for display."""
    return [
        visible(
            f"{row['row'] or 'the result'}: expected {row['expected']}, actual {row['actual']}"
            + (f", difference {row['difference']}" if row["difference"] else ""),
            600,
        )
        for row in rows[:CONSOLE_ROWS]
    ]

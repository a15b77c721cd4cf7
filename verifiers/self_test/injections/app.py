"""Injected anomalies in the output of a user's application."""

from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Any

import numpy as np

from harness.core.app.model import VANISHED, key_of
from harness.core.app.queries import RESULT, table_name
from harness.core.op import value_of
from harness.journals.app import (
    APP_EVENTS,
    AppAwaited,
    AppBaseline,
    AppCase,
    AppCommits,
    AppCompared,
    AppProgress,
    InstanceChange,
    OutputsRead,
)
from harness.journals.records import as_json
from verifiers.facts.features.app import APPLICATION
from verifiers.run_folder.app import AppRecord
from verifiers.self_test.injection import InjectedChange, injected, injection
from verifiers.self_test.run_contents import AnomalyRow, Flags, NotInjectable, RunContents, first_of
from verifiers.self_test.run_copy import RunCopy


@dataclass(frozen=True, slots=True, kw_only=True)
class _Input:
    """A due input whose id is in one record of the final output, which has no other id."""

    topic: str
    partition: int
    offset: int | None
    value: int
    output: dict[str, Any]

    def violation(self, anomaly: str, kind: str | None = None) -> AnomalyRow:
        return AnomalyRow(
            anomaly=anomaly,
            topic=self.topic,
            partition=self.partition,
            offset=self.offset,
            value=self.value,
            kind=kind,
        )


@injection("app-missing", feature=APPLICATION)
def app_missing(copy: RunCopy) -> InjectedChange:
    """Remove the output of an input."""
    chosen = _followed_input(copy.contents)
    copy.drop("output", _outputs_of(copy.contents, [chosen.value]))
    committed, _ = _app(copy.contents).committed(chosen.topic).get(chosen.partition, (0, ""))
    is_skipped = chosen.offset is not None and chosen.offset < committed
    return injected(
        f"no output has input {chosen.value}",
        chosen.violation("app-missing", "skipped" if is_skipped else "dropped"),
    )


@injection("app-duplicate", feature=APPLICATION)
def app_duplicate(copy: RunCopy) -> InjectedChange:
    """Write the output of an input again."""
    chosen = _followed_input(copy.contents)
    copy.add("output", **chosen.output | {"offset": _free_offset(copy.contents)})
    return injected(f"two outputs have input {chosen.value}", chosen.violation("app-duplicate"))


@injection("app-disorder", feature=APPLICATION)
def app_disorder(copy: RunCopy) -> InjectedChange:
    """Move the output of an input to the end of its partition."""
    if not _app(copy.contents).spec.ordered:
        raise NotInjectable("the run does not require an order")
    chosen = _followed_input(copy.contents)
    rows = _outputs_of(copy.contents, [chosen.value])
    copy.put("output", rows, offset=_free_offset(copy.contents))
    return injected(
        f"the output of input {chosen.value} comes last",
        chosen.violation("app-disorder", "overtaken"),
    )


@injection("app-phantom", feature=APPLICATION)
def app_phantom(copy: RunCopy) -> InjectedChange:
    """Write an output for an id that was never sent."""
    like, value = _followed_input(copy.contents), value_of(copy.contents.new_process, 0)
    copy.add("output", **like.output | {"offset": _free_offset(copy.contents), "ids": [value]})
    return injected(
        f"an output has the id {value}, which nobody sent",
        AnomalyRow(anomaly="app-phantom", topic=like.topic, value=value, kind="unsent"),
    )


@injection("app-stuck", feature=APPLICATION)
def app_stuck(copy: RunCopy) -> InjectedChange:
    """Let the program stall before the last due input."""
    contents = copy.contents
    if any(row.anomaly in ("app-missing", "app-stuck") for row in contents.found):
        raise NotInjectable("inputs are missing in the unchanged run")
    last = first_of(reversed(_inputs(contents)), "no due input has exactly one output")
    later = [
        value
        for value in contents.rows("send").numbers("value").tolist()
        if value >= last.value and key_of(value) == key_of(last.value)
    ]
    if len(set(later).intersection(_due_sends(contents))) > 1:
        raise NotInjectable("the last due inputs share their outputs, or were repeated")
    copy.drop("output", _outputs_of(contents, later))
    copy.edit_lines(
        APP_EVENTS,
        lambda events: (
            replace(event, outcome="stalled") if isinstance(event, AppAwaited) else event
            for event in events
            if not isinstance(event, AppCommits)
        ),
    )
    return injected(
        f"the program stopped before input {last.value}", last.violation("app-stuck", "stalled")
    )


@injection("app-crash", feature=APPLICATION)
def app_crash(copy: RunCopy) -> InjectedChange:
    """Let an instance end with a segmentation fault."""
    app = _app(copy.contents)
    if app.crashes:
        raise NotInjectable("the program crashed in the unchanged run")
    time_ns = first_of(reversed(app.progress), "the program made no progress").time_ns
    crash = InstanceChange(
        event="exited",
        time_ns=time_ns,
        instance=0,
        exit_code=139,
        is_expected=False,
        crash="SIGSEGV",
    )
    copy.edit_lines(APP_EVENTS, lambda events: [*events, crash])
    return injected("instance 0 crashed", AnomalyRow(anomaly="app-crash", topic=app.spec.input))


@injection(RESULT, feature=APPLICATION)
def app_result(copy: RunCopy) -> InjectedChange:
    """Take one row out of the last actual result."""
    app = _app(copy.contents)
    spec, queries = app.spec, app.spec.queries
    if not (queries and queries.actual) or any(r.anomaly == RESULT for r in copy.contents.found):
        raise NotInjectable("the run has no --app-actual, or its result is wrong already")
    last, actual = app.comparisons[-1], queries.actual.strip().removesuffix(";")
    inputs = f"SELECT count(*) FROM `{table_name(spec.input)}`"  # noqa: S608 (checked like any query)
    one = f"SELECT * FROM ({actual}\n) WHERE ({inputs}) = {last.tables[spec.input].rows} LIMIT 1"  # noqa: S608
    fewer = replace(queries, actual=f"({actual}\n) EXCEPT ALL ({one})")
    copy.edit_json("run.json", lambda run: run | {"app": as_json(replace(spec, queries=fewer))})
    copy.edit_lines(
        APP_EVENTS,
        lambda events: (
            replace(each, still_s=spec.stuck_after_s) if isinstance(each, AppCompared) else each
            for each in events
        ),
    )
    missing = AnomalyRow(anomaly=RESULT, topic=spec.input, kind="missing")
    return injected("the last result lacks a row", missing)


@injection(rule="app-processing", feature=APPLICATION)
def the_program_was_idle(copy: RunCopy) -> InjectedChange:
    if not copy.contents.run.decided_faults:
        raise NotInjectable("the run has no faults")
    copy.keep_lines(APP_EVENTS, lambda event: not isinstance(event, AppProgress))
    return injected("no input reached the output before any fault")


@injection(rule="app-control", feature=APPLICATION)
def the_control_failed(copy: RunCopy) -> InjectedChange:
    failed = AppBaseline(time_ns=0, until_ns=0, rule=(), failure="app-missing")
    baseline = replace(_app(copy.contents).baseline or failed, failure=failed.failure)
    copy.edit_lines(APP_EVENTS, lambda events: [baseline, *events])
    return injected("the run saw inputs get lost in the baseline")


@injection(rule="app-cases-reached", feature=APPLICATION)
def a_case_was_not_reached(copy: RunCopy) -> InjectedChange:
    missed = AppCase(
        time_ns=0,
        name="frozen",
        what="",
        outcome="not reached",
        reason="it was missed",
        faults=(),
        from_ns=0,
    )
    copy.edit_lines(APP_EVENTS, lambda events: [missed, *events])
    return injected("a case of the checklist was tried and missed")


@injection(rule="app-output-read", feature=APPLICATION)
def the_output_was_not_read(copy: RunCopy) -> InjectedChange:
    copy.keep_lines(APP_EVENTS, lambda event: not isinstance(event, OutputsRead))
    return injected("the final read of the output did not end")


def _app(contents: RunContents) -> AppRecord:
    app = contents.run.app
    if app is None or not app.is_read or app.awaited is None or app.awaited.outcome == "unfinished":
        raise NotInjectable("the program's output is incomplete")
    return app


def _due_sends(contents: RunContents) -> dict[int, tuple[str, int, int | None]]:
    """Return by value the topic, partition and offset of each acknowledged input that is due."""
    app, sends = _app(contents), contents.rows("send")
    if app.ready is None or app.awaited is None:
        return {}
    is_due = (
        sends.among("type", "ok")
        & (sends.numbers("invoke_ns") > app.ready.time_ns)
        & (sends.numbers("complete_ns") <= app.awaited.due_ns)
    )
    cells = sends.cells(is_due, "value", "topic", "partition", "offset")
    return {value: (topic, partition, offset) for _, value, topic, partition, offset in cells}


def _inputs(contents: RunContents) -> list[_Input]:
    """Return the inputs that an injection may change, in the order of their values."""
    if _app(contents).spec.queries:
        raise NotInjectable("the run compares results, and follows no ids")
    finals = [row for row in contents.rows("output").table.to_pylist() if row["is_final"]]
    times = Counter(value for row in finals for value in row["ids"])
    alone = {row["ids"][0]: row for row in finals if len(row["ids"]) == 1}
    disputed = {row.value for row in contents.found}
    return [
        _Input(topic=topic, partition=partition, offset=offset, value=value, output=alone[value])
        for value, (topic, partition, offset) in sorted(_due_sends(contents).items())
        if value in alone and times[value] == 1 and value not in disputed
    ]


def _followed_input(contents: RunContents) -> _Input:
    """Return an input from the middle of the run, whose successor has its key and its output."""
    inputs = _inputs(contents)
    inputs = inputs[len(inputs) // 2 :]
    followed = (
        first
        for first, second in pairwise(inputs)
        if (key_of(first.value), first.partition) == (key_of(second.value), second.partition)
        and all(first.output[name] == second.output[name] for name in ("topic", "partition"))
    )
    return first_of(followed, "no two inputs of a key have exactly one output each")


def _outputs_of(contents: RunContents, values: Collection[int]) -> Flags:
    """Return a mask of the outputs with any of these ids, both during the run and at its end."""
    wanted, column = set(values), contents.rows("output").table.column("ids")
    return np.array([not wanted.isdisjoint(ids) for ids in column.to_pylist()], dtype=np.bool_)


def _free_offset(contents: RunContents) -> int:
    rows = contents.rows("output")
    return int(rows.numbers("offset")[~rows.among("topic", VANISHED)].max(initial=0)) + 1

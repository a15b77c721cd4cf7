"""Pauses the input, and waits until the program has the result that the user's queries expect."""

import math
import shlex
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

from harness.app_records.dumps import DumpReader
from harness.core.app.event_clock import CLOSING_INPUTS
from harness.core.app.formats import AppFormats
from harness.core.app.model import DUMP, ENDPOINT, FEED, STUCK_AFTER_S, Fed
from harness.core.errors import ClusterBroken, NotInjected, UsageError
from harness.core.wait import occurs, pause
from harness.core.workload import ClientSpec
from harness.history.tables import table_file
from harness.journals.app import AppAwaited, AppBaseline, AppCompared, AppEvent, Outcome
from harness.journals.comparison import Request, Response
from harness.journals.output_checks import check_line, why_blind
from harness.run.app.comparer import Comparer
from harness.run.app.control import CALM_S, LOST_S, Control
from harness.run.app.endpoint import RecordingEndpoint
from harness.run.app.path_recovery import PathRecovery
from harness.run.app.progress import ProgressLedger
from harness.run.app.tables import Table, TopicTable
from harness.run.app.throttle import Throttle
from harness.run.context import RunContext

_DRAIN_S, _QUIET_S = 60.0, 1.0
_SLOW_S = 300.0
"""How much longer a wait lasts while the result changes, or cannot be read."""
_AGAIN_S = 8.0
"""The least wait for a further difference, once one has lasted and so decided the verdict."""
_LAST_S = 3.0
"""The last result must stay right for this long."""
_HELD_S = 2.0
"""So must one directly after a fault, as an instance that was frozen may still write."""


@dataclass(slots=True, kw_only=True)
class ResultWatch:
    """The comparisons of one run.

    Attributes:
        dump_problem: returns why the latest dump failed, or "".
        latest: the result of the latest comparison, and `compared` its line in the journal.
        last_wrong: the latest comparison that found new differences, with its result.
        is_held: a fault has stopped the input until the next comparison.
        hides_start: the baseline is right with the early inputs, and also without them.
    """

    app: Fed
    context: RunContext
    formats: AppFormats
    ledger: ProgressLedger
    recovery: PathRecovery
    throttle: Throttle
    endpoint: RecordingEndpoint | None
    dump_problem: Callable[[], str]
    record: Callable[[AppEvent], None]
    latest: Response = field(default_factory=Response)
    compared: AppCompared = field(default_factory=lambda: AppCompared(time_ns=0, tables={}))
    last_wrong: tuple[AppCompared, Response] | None = None
    is_held: bool = False
    hides_start: bool = False
    _may_hold: bool = False
    _control: AppCompared | None = None
    _comparer: Comparer = field(default_factory=Comparer)
    _tables: dict[str, Table] = field(default_factory=dict)
    _dumps: DumpReader = field(default_factory=DumpReader)
    _closing_ms: int | None = None
    _problem: str = ""
    _has_failed: bool = False
    _is_ended: bool = False
    _is_of_start: bool = False
    _slowest_s: float = 0.0
    _readings: int = 0
    _early_ends: dict[str, dict[int, int]] = field(default_factory=dict)
    _starts: dict[str, dict[int, int]] = field(default_factory=dict)
    _saved: tuple[str, ...] = ()

    def prepared(self, client: ClientSpec) -> ClientSpec:
        """Return a client with the file in which it keeps the feed or the dump for a table."""
        if client.settings.get("topic") == FEED:
            return client.with_settings(inputs_file=str(self.feed_file))
        if DUMP not in client.settings.get("outputs", ()):
            return client
        self._dumps = DumpReader(client.settings["command"], self.app.spec.queries)
        return client.with_settings(latest_file=str(self.dump_file))

    @property
    def feed_file(self) -> Path:
        return self.context.run_dir.path.resolve() / "app" / "feed.log"

    @property
    def dump_file(self) -> Path:
        return self.feed_file.with_name("dump.log")

    @property
    def is_overwritten(self) -> bool:
        """Whether later inputs have made the rows of `last_wrong` right again."""
        return self.latest.is_right and not (self.last_wrong and self.last_wrong[0].is_of_start)

    def close(self) -> None:
        self._comparer.close()
        self.feed_file.unlink(missing_ok=True)
        self.dump_file.unlink(missing_ok=True)

    def note_early_inputs(self) -> None:
        """Pause the input, and note what was sent while the program was down at its start."""
        spec, cluster = self.app.spec, self.context.cluster
        self._drain()
        joined = (name for name, own in self.formats.inputs.items() if own.is_joined)
        self._early_ends = {name: cluster.log_ends(name) for name in (*spec.inputs, *joined)}

    def save_input(self) -> None:
        """Copy the first input before the run deletes it. It is never read again."""
        self._saved = (self.app.spec.input,)
        if problem := self._read(self.app.spec.input):
            raise NotInjected(problem)

    def control(self, check_program: Callable[[], None] = lambda: None) -> Control:
        """Compare after the baseline, or raise UsageError, as `check_program` may."""
        from_ns = time.monotonic_ns()
        pause(CALM_S, self.app.stop)
        self._open_tables(self.app.spec.tables)
        self.end_input()
        try:
            self._confirm_queries(check_program)
            if self._starts:
                self._compare_start()
            elif self._early_ends and not self.app.stop.is_set():
                self.hides_start = self._is_right_without_start()
        finally:
            self._resume()
        now_ns = time.monotonic_ns()
        baseline = AppBaseline(time_ns=now_ns, from_ns=from_ns, until_ns=now_ns, rule=())
        return Control(baseline=baseline, total=self.ledger.acknowledged, lost=0, repeated=0)

    def _is_right_without_start(self) -> bool:
        request, stop = self._request(), self.context.stop
        later = replace(request, compared=self.compared.from_on(self._early_ends))
        is_right = self._comparer.compare(later, stop).is_right
        # The comparer relates the next comparison to its last one.
        self._comparer.compare(request, stop)
        return is_right

    def _compare_start(self) -> None:
        """The baseline was right only without the early inputs, so wait for those too."""
        control, starts, self._starts = self.latest, self._starts, {}
        self._is_of_start = True
        self._wait(None)
        self._is_of_start = self.ledger.is_in_doubt = False
        if self.latest.count:
            # The other cases are tried without them.
            self.latest, self._starts = control, starts

    def _confirm_queries(self, check_program: Callable[[], None]) -> None:
        spec = self.app.spec
        is_raised = spec.stuck_after_s > STUCK_AFTER_S
        self._wait(spec.stuck_after_s if is_raised else min(spec.stuck_after_s, LOST_S))
        # What it finds would explain rows that differ.
        check_program()
        problems = self.compared.problems
        problem = " ".join(problems) or self.latest.control_problem(self.compared, spec)
        problem = problem or self._test_queries()
        self._control = self.compared
        if problem and not self.app.stop.is_set():
            flags = "--app-where" if spec.queries and spec.queries.where else "--app-expect"
            flags = "--app-tolerance" if self.latest.rounded else flags
            run = shlex.quote(str(self.context.run_dir.path))
            hint = f"Try again without a cluster: kafka-chaos verify {run} {flags} …"
            if self._dumps.format:
                hint = f"The dump was read as {self._dumps.format}.\n  {hint}"
            raise UsageError(problem if problems else f"{problem}\n  {hint}")

    def _test_queries(self) -> str:
        """Print which damage to the baseline's outputs they notice; return a problem, or ""."""
        request = replace(self._request(), tests_queries=True)
        response = self._comparer.compare(request, self.context.stop)
        problem = response.error or why_blind(response.outputs, self.app.spec)
        if not problem:
            self.context.progress.say(check_line(response.outputs))
        return problem

    @contextmanager
    def in_case(self) -> Iterator[None]:
        """Let a fault hold the inputs back, unless that would show nothing or mislead.

        The ids of a filter are never overwritten. The inputs that close windows could overtake a
        backlog. A result that is wrong already would make each case wait for the whole limit.
        """
        spec = self.app.spec
        is_filter = spec.queries is not None and spec.queries.where is not None
        self._may_hold = self.latest.is_right and not (is_filter or spec.close_windows_s)
        try:
            yield
        finally:
            self._may_hold = False
            if self.is_held:
                self._resume()

    def hold_inputs(self) -> None:
        if self._may_hold and not self.is_held:
            self.is_held = True
            self.app.pause_inputs(is_paused=True)

    def compare(self) -> None:
        """Compare without input, and resume it."""
        was_held = self.is_held
        self.end_input()
        try:
            self._wait(None, right_s=_HELD_S * was_held)
        finally:
            self._resume()
        if was_held and self.latest.count:
            # The next comparison then shows whether later inputs make these rows right again.
            due = self.app.acknowledged_inputs() + 2 * CLOSING_INPUTS * self.formats.producers
            self._occurs(lambda: self.app.acknowledged_inputs() >= due, _DRAIN_S, "every key")

    def _resume(self) -> None:
        self._is_ended = self.is_held = False
        self.app.pause_inputs(is_paused=False)

    def _drain(self) -> int:
        """Pause the input, and return the number of acknowledged inputs once it stays the same."""
        self.app.pause_inputs(is_paused=True)
        count, since_s = -1, math.inf

        def is_drained() -> bool:
            nonlocal count, since_s
            if (latest := self.app.acknowledged_inputs()) != count:
                count, since_s = latest, time.monotonic()
            return time.monotonic() >= since_s + _QUIET_S

        self._occurs(is_drained, _DRAIN_S, "the last inputs to be acknowledged")
        return count

    def end_input(self) -> None:
        """Pause the input, and close the open windows."""
        spec, ledger, clock = self.app.spec, self.ledger, self.formats.clock
        self._problem, self._is_ended = "", True
        count = self._drain()
        if spec.close_windows_s and clock:
            clock = clock.after_jump(spec.close_windows_s, ledger.last_sequence)
            self.formats, self._closing_ms = replace(self.formats, clock=clock), clock.floor_ms
            self.throttle.close_windows(clock)
            due = count + CLOSING_INPUTS * self.formats.producers
            if not self._occurs(lambda: self.app.acknowledged_inputs() >= due, _DRAIN_S, "inputs"):
                self._problem = "The inputs that close the windows were not all acknowledged."

    def finish(self) -> AppAwaited:
        """After `end_input`, read the topics again from their start, and compare."""
        due_ns = time.monotonic_ns()
        if self._is_ended and not self.context.stop.is_set():
            self._open_tables(tuple(n for n in self._tables if n not in (FEED, DUMP, ENDPOINT)))
            self._wait(None, right_s=_LAST_S)
        is_over = self.compared.time_ns > due_ns and not self.compared.problems
        outcome: Outcome = "quiet" if self.latest.count else "caught-up"
        return AppAwaited(
            time_ns=time.monotonic_ns(),
            due_ns=due_ns,
            still_s=self.compared.still_s,
            outcome=outcome if is_over else "unfinished",
        )

    def _open_tables(self, names: tuple[str, ...]) -> None:
        self._readings += 1
        for name in (name for name in names if name not in self._saved):
            file = table_file(self.context.run_dir.path, self.app.spec.tables.index(name))
            self._tables[name] = (
                Table(file, self.formats, self.context.run_id, self._dumps)
                if name in (FEED, DUMP, ENDPOINT)
                else TopicTable(file, self.formats, name, self.context)
            )

    def _wait(self, limit_s: float | None, right_s: float = 0.0) -> None:
        spec, is_control = self.app.spec, not self.compared.time_ns
        again_s = min(spec.stuck_after_s, _AGAIN_S + 2 * self._slowest_s)
        is_short = self._has_failed and not self.is_held
        limit_s = limit_s or (again_s if is_short else spec.stuck_after_s)
        if self.is_held:
            # No input has shown yet that the program is back.
            limit_s = max(limit_s, self.recovery.restart_s())
        begin_s = time.monotonic()
        self._settle(limit_s, right_s, is_next=True)
        is_wrong = self.latest.count and not self.compared.problems
        if is_wrong and spec.liveness_s and not is_control and not is_short:
            # A hang would look the same, and the user's probe would end it.
            self.recovery.restart(self.compared.still_s)
            self._settle(limit_s, right_s)
        self.ledger.is_in_doubt = bool(self.latest.count and not self.compared.problems)
        if self.ledger.is_in_doubt:
            self._has_failed, self.last_wrong = True, (self.compared, self.latest)
        elif not (self.latest.count or self.is_held):
            self._slowest_s = max(self._slowest_s, time.monotonic() - begin_s)
        self.record(self.compared)
        for table in self._tables.values():
            table.keep()

    def _settle(self, limit_s: float, right_s: float, *, is_next: bool = False) -> None:
        """Compare until the result has been right for `right_s`, or wrong for `limit_s`."""
        context, since_s, state = self.context, time.monotonic(), tuple[object, ...]()

        def is_settled() -> bool:
            nonlocal since_s, state, is_next
            self._compare_once(is_next=is_next)
            is_next, latest, problems = False, self.latest, self.compared.problems
            is_right = not (latest.count or latest.error)
            if not (is_right or context.cluster.has_full_isr(context.topics)):
                problems += ("The cluster was unhealthy.",)
            if has_failed := context.note_failures():
                problems += ("A client of the run failed.",)
            now = latest.digest, latest.error, 0 if is_right else self.ledger.arrived
            if now != state or problems:
                state, since_s = now, time.monotonic()
            still_s = math.floor(10 * (time.monotonic() - since_s)) / 10
            self.compared = replace(self.compared, still_s=still_s, problems=problems)
            # The rows of unconfirmed inputs are not waited for, but they may be late too.
            is_doubtful = any(cut.unknown for cut in self.compared.tables.values())
            # So may a tiny input that looks like rounding.
            is_doubtful |= bool(latest.rounded)
            needed_s = max(right_s, _AGAIN_S * is_doubtful) if is_right else limit_s
            return any((has_failed, self._problem, not problems and still_s >= needed_s))

        if not self._occurs(is_settled, limit_s + _SLOW_S, "the program to have the right result"):
            problems = self.compared.problems or ("The result was still changing.",)
            self.compared = replace(self.compared, problems=problems)

    def _compare_once(self, *, is_next: bool) -> None:
        problems = tuple(filter(None, [self._problem, *map(self._read, self._tables)]))
        before = self.compared

        def compare(starts: Mapping[str, Mapping[int, int]]) -> None:
            self.compared = AppCompared(
                time_ns=time.monotonic_ns(),
                tables={n: t.cut() for n, t in self._tables.items()},
                closing_ms=self._closing_ms,
                problems=problems,
                is_of_start=self._is_of_start or None,
            ).from_on(starts)
            cuts = self.compared.tables
            # The rows of a dump change in place.
            if is_next or cuts != before.tables or DUMP in cuts or starts is not self._starts:
                request = replace(self._request(), is_next=is_next and starts is self._starts)
                self.latest = self._comparer.compare(request, self.context.stop)

        compare(self._starts)
        if self._control is None and self._early_ends and self.latest.count:
            whole = self.compared, self.latest
            compare(self._early_ends)
            if self.latest.count or self.latest.error or not self.latest.expected:
                self.compared, self.latest = whole
                self.compared = replace(self.compared, early_ends=self._early_ends)
            else:
                self._starts = self._early_ends

    def _request(self) -> Request:
        folder = str(self.context.run_dir.path.resolve())
        return Request(
            folder=folder,
            spec=self.app.spec,
            compared=self.compared,
            control=self._control,
            readings=self._readings,
        )

    def _read(self, name: str) -> str:
        """Bring a table up to date; return why it is incomplete, or ""."""
        table = self._tables[name]
        if isinstance(table, TopicTable):
            try:
                return table.read()
            except ClusterBroken as error:
                # A record may have been taken and not stored.
                self._open_tables((name,))
                return str(error)
        if name == FEED:
            self.ledger.refresh()
            table.take_feed(self.feed_file.read_bytes(), self.ledger.confirmed)
            return ""
        if name == ENDPOINT and self.endpoint:
            problems = self.endpoint.problems()
            table.take_requests(self.endpoint.log.read_bytes())
            return " ".join(problems)
        is_dumped = self.app.await_dump()
        table.take_dump(self.dump_file.read_bytes() if is_dumped else b"")
        return "" if is_dumped else self.dump_problem() or "The dump command is too slow."

    def _occurs(self, condition: Callable[[], object], timeout_s: float, what: str) -> bool:
        stop = self.context.stop
        return occurs(condition, timeout_s=timeout_s, interval_s=0.3, stop=stop, what=what)

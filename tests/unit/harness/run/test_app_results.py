"""The progress of a program without ids, and the wait for its result, on a simulated clock."""

import time
from types import SimpleNamespace

import pyarrow as pa
import pytest

from harness.core.app.formats import AppFormats
from harness.core.app.model import AppSpec
from harness.core.app.queries import Queries
from harness.core.app.traffic import AppProfile
from harness.core.errors import UsageError
from harness.journals.app import AppCommits, AppSeen, InstanceChange, TableCut
from harness.journals.comparison import Response
from harness.run.app.progress import ProgressLedger
from harness.run.app.results import ResultWatch
from workloads.clients.producer import Pace

ROW = {"row": "who=1", "kind": "too-high", "expected": "n=1", "actual": "n=2", "difference": "+1"}
OUT = {"output": "out", "records": 5, "is_read": True, "noticed": ["removed"], "unnoticed": []}
RIGHT = Response(expected=5, outputs=[OUT])
WRONG = Response(expected=5, count=1, digest=1, rows=[ROW], is_right=False)


def spec(**settings):
    queries = Queries(expect="a", actual="b")
    return AppSpec(input="in", outputs=("out",), partitions=2, queries=queries, **settings)


class Clock:
    """Also the run's stop event, so that every wait advances the time."""

    def __init__(self, monkeypatch):
        self.now_s = 100.0
        monkeypatch.setattr(time, "monotonic", lambda: self.now_s)
        monkeypatch.setattr(time, "monotonic_ns", lambda: round(self.now_s * 1e9))

    def wait(self, seconds):
        self.now_s += seconds
        return False

    def is_set(self):
        return False


@pytest.fixture
def clock(monkeypatch):
    return Clock(monkeypatch)


@pytest.fixture
def ledger(clock):
    ledger = ProgressLedger(spec())
    for partition in (0, 1):
        ledger._acknowledge(partition, time.monotonic_ns(), time.monotonic_ns(), partition, 7)
    return ledger


def after_output(ledger, clock, seconds, partition=0):
    clock.wait(seconds)
    output = pa.record_batch(
        {
            "topic": ["out"],
            "partition": [partition],
            "offset": [0],
            "time_ns": [time.monotonic_ns()],
        }
    )
    ledger._take(output.replace_schema_metadata({"table": "output"}))
    ledger.refresh()
    return ledger.processed_since(0)


def test_commits_show_the_progress_of_each_partition_until_they_stop(ledger, clock):
    ledger.note(AppCommits(time_ns=0, group="g", offsets={0: 8, 1: 7}))

    assert after_output(ledger, clock, 5) == [True, False]
    assert after_output(ledger, clock, 5) == [True, True]


@pytest.mark.parametrize("is_behind", [True, False])
def test_outputs_show_the_progress_once_commits_pass_no_waiting_input(ledger, clock, is_behind):
    for step in range(1, 7):
        now_ns, offset = time.monotonic_ns(), 7 + step
        ledger._acknowledge(2 * step, now_ns, now_ns, 0, offset)
        offsets = {0: step if is_behind else offset + 1, 1: 0}
        ledger.note(AppCommits(time_ns=0, group="g", offsets=offsets))
        processed = after_output(ledger, clock, 3)

    assert processed == [True, is_behind]


def test_an_output_that_may_be_older_than_an_input_shows_no_progress(ledger, clock):
    assert after_output(ledger, clock, 1) == [False, False]


def test_outputs_show_no_takeover_before_the_session_of_a_frozen_member_has_expired(ledger, clock):
    ledger.note(AppSeen(time_ns=0, profile=AppProfile(apis=("JoinGroup",), session_timeout_s=6)))
    ledger.note(InstanceChange(event="paused", time_ns=0, instance=0))

    assert after_output(ledger, clock, 5) == [False, False]
    assert after_output(ledger, clock, 5) == [True, True]


@pytest.mark.parametrize(("is_in_doubt", "commits"), [(True, False), (True, True), (False, False)])
def test_a_silent_output_partition_is_a_stall_only_with_a_difference_and_without_commits(
    ledger, clock, is_in_doubt, commits
):
    after_output(ledger, clock, 1, partition=1)
    since_ns = time.monotonic_ns()
    after_output(ledger, clock, 10)
    ledger.is_in_doubt = is_in_doubt
    if commits:
        ledger.note(AppCommits(time_ns=0, group="g", offsets={0: 8, 1: 8}))

    assert ledger.holds_back(since_ns) == (is_in_doubt and not commits)


def test_the_order_to_close_windows_sends_one_input_for_each_use_of_a_key(clock):
    pace, sent = Pace.ordered({"clock": {}}, 200), 0
    for _ in range(20):
        pace.sent(due := pace.due()[0])
        sent += due
        clock.wait(0.1)

    assert sent == 480


class Watch(ResultWatch):
    """Its output always grows. `result_at` takes the seconds since the start."""

    def __init__(self, clock, result_at, problem_at=lambda _: "", **settings):
        self.journal, self.restarts, self.is_healthy, begin_s = [], [], True, clock.now_s
        self.clock, self.is_paused, self.sent = clock, False, 0
        cluster = SimpleNamespace(has_full_isr=lambda _: self.is_healthy)
        folder = SimpleNamespace(resolve=lambda: "run")
        super().__init__(
            app=SimpleNamespace(
                spec=spec(**settings),
                stop=clock,
                pause_inputs=self._pause,
                acknowledged_inputs=self._acknowledged,
            ),
            context=SimpleNamespace(
                stop=clock,
                cluster=cluster,
                topics=(),
                note_failures=lambda: False,
                run_dir=SimpleNamespace(path=folder),
                progress=SimpleNamespace(say=str),
            ),
            formats=AppFormats(),
            ledger=ProgressLedger(spec()),
            endpoint=None,
            dump_problem=str,
            recovery=SimpleNamespace(restart=self.restarts.append, restart_s=lambda: 0),
            record=self.journal.append,
            throttle=None,
            _comparer=SimpleNamespace(compare=lambda *_: result_at(clock.now_s - begin_s)),
        )
        self._read = lambda _: problem_at(clock.now_s - begin_s)
        cut = {"ends": {}, "key": "text", "window": "", "value": "text", "fields": {}}
        table = SimpleNamespace(cut=lambda: TableCut(rows=int(clock.now_s * 10), **cut), keep=str)
        self._tables = {"in": table, "out": table}

    def _pause(self, *, is_paused):
        self.is_paused = is_paused

    def _acknowledged(self):
        self.sent += 0 if self.is_paused else 100
        return self.sent

    def _open_tables(self, names):
        pass


def test_a_result_that_is_only_late_is_waited_for(clock):
    watch = Watch(clock, lambda at_s: WRONG if at_s < 80 else RIGHT)

    watch.compare()

    assert (watch.latest, watch.compared.problems) == (RIGHT, ())


def test_only_the_first_difference_must_last_for_the_whole_limit(clock):
    watch = Watch(clock, lambda _: WRONG)

    watch.compare()
    watch.compare()

    assert [round(each.still_s) for each in watch.journal] == [90, 8]


def test_every_difference_under_held_inputs_must_last_for_the_whole_limit(clock):
    watch = Watch(clock, lambda _: WRONG if watch.is_held else RIGHT)

    for _ in range(2):
        with watch.in_case():
            watch.hold_inputs()
            assert watch.is_paused
            watch.compare()
        watch.compare()

    assert [round(each.still_s) for each in watch.journal] == [90, 0, 90, 0]
    assert watch.sent >= 2 * 960
    assert (watch.last_wrong, watch.is_paused) == ((watch.journal[2], WRONG), False)


def test_a_program_that_is_still_restarting_is_waited_for_beyond_the_limit(clock):
    watch = Watch(clock, lambda at_s: WRONG if at_s < 55 else RIGHT, stuck_after_s=20)
    watch.recovery.restart_s = lambda: 60

    with watch.in_case():
        watch.hold_inputs()
        watch.compare()

    assert watch.last_wrong is None


@pytest.mark.parametrize(
    ("settings", "latest", "is_held"),
    [({}, RIGHT, True), ({}, WRONG, False), ({"close_windows_s": 10}, RIGHT, False)],
)
def test_inputs_are_held_only_in_a_case_that_can_use_it(clock, settings, latest, is_held):
    watch = Watch(clock, lambda _: latest, **settings)
    watch.latest = latest

    watch.hold_inputs()
    assert not watch.is_paused
    with watch.in_case():
        watch.hold_inputs()
        assert watch.is_paused == is_held
    assert not watch.is_paused


def test_a_result_that_keeps_changing_has_no_verdict(clock):
    watch = Watch(clock, lambda at_s: Response(count=1, digest=int(at_s) // 60))

    watch.compare()

    assert watch.compared.problems == ("The result was still changing.",)


def test_time_without_a_readable_output_or_a_healthy_cluster_does_not_count(clock):
    unread = Watch(clock, lambda at_s: WRONG if at_s < 200 else RIGHT, lambda s: "open" * (s < 150))
    unread.compare()
    unhealthy = Watch(clock, lambda _: WRONG)
    unhealthy.is_healthy = False
    unhealthy.compare()

    assert unread.latest == RIGHT
    assert unhealthy.compared.problems == ("The cluster was unhealthy.",)


def test_a_liveness_probe_restarts_the_program_before_a_difference_counts(clock):
    watch = Watch(clock, lambda s: WRONG if s > 10 and not watch.restarts else RIGHT, liveness_s=20)
    watch.control()
    clock.wait(10)

    watch.compare()

    assert (len(watch.restarts), watch.latest) == (1, RIGHT)


@pytest.mark.parametrize(
    ("result", "message"),
    [
        (WRONG, "who=1: expected n=1, actual n=2, difference +1"),
        (Response(), "gives no row"),
        (Response(expected=5, outputs=[OUT | {"noticed": []}]), "would not notice if all of 'out'"),
        (Response(expected=5, outputs=[OUT | {"noticed": ["emptied"]}]), "if one record of 'out'"),
        (Response(error="--app-actual fails"), "--app-actual fails"),
    ],
)
def test_a_control_that_does_not_confirm_the_queries_is_a_usage_error(clock, result, message):
    with pytest.raises(UsageError) as error:
        Watch(clock, lambda _: result).control()

    assert message in str(error.value)
    assert clock.now_s < 145

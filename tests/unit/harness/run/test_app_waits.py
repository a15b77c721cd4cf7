"""The throttle, the probes and the final wait, with models of programs on a simulated clock."""

import math
import time
from collections import deque
from random import Random
from types import SimpleNamespace

import pytest

from harness.core.app.model import FEED, AppSpec, key_of
from harness.core.errors import UsageError
from harness.core.op import value_of
from harness.core.wait import occurs
from harness.run.app import probes
from harness.run.app.catch_up import CatchUp
from harness.run.app.control import observe_control
from harness.run.app.ledger import Ledger
from harness.run.app.throttle import Throttle
from workloads.clients.producer import Pace

STEP_S = 0.2
RATES = {"first_rate_per_s": 25, "rate_per_s": 200}
FIRST, SECOND = 1, 2
"""The two outputs as bit sets."""


class Simulation:
    """Stands in for the run's stop event, so that every wait advances the clock and the load.

    A program takes the new values and the time, and yields values with the output that gets them.
    """

    def __init__(self, monkeypatch, program, **settings):
        self.now_s, self.sent, self.rate, self.program = 1.0, 0, 25, program
        self.due = 0.0
        monkeypatch.setattr(time, "monotonic", lambda: self.now_s)
        monkeypatch.setattr(time, "monotonic_ns", lambda: round(self.now_s * 1e9))
        self.spec = AppSpec(**{"input": "in", "outputs": ("a",), "partitions": 2, **settings})
        self.ledger = Ledger(self.spec)
        producer = SimpleNamespace(
            spec=SimpleNamespace(settings=RATES),
            order=lambda order: setattr(self, "rate", order["rate_per_s"] or 0),
        )
        self.throttle = Throttle(self.spec, self.ledger)
        self.throttle.take([producer])
        self.throttle.follow_backlog()

    def wait(self, seconds):
        for _ in range(math.ceil(seconds / STEP_S)):
            self.now_s += STEP_S
            count, self.due = divmod(self.due + self.rate * STEP_S + 1e-9, 1)
            values = [value_of(1, self.sent + n) for n in range(int(count))]
            self.sent += len(values)
            for value in values:
                now_ns = time.monotonic_ns()
                self.ledger._acknowledge(value, now_ns, now_ns, self.partition_of(value), value)
            for value, output in self.program(values, self.now_s):
                self.ledger._reach(value, output)
            self.throttle.adjust()
        return False

    def is_set(self):
        return False

    def partition_of(self, value):
        return key_of(value) % self.spec.partitions

    def control(self, count_lost=len):
        def await_past(time_ns):
            return occurs(
                lambda: all(self.ledger.processed_since(time_ns)), timeout_s=90, stop=self, what=""
            )

        return observe_control(
            self.spec, self.ledger, self, await_past=await_past, count_lost=count_lost
        )

    def finish(self):
        context = SimpleNamespace(
            stop=self,
            deadline_s=math.inf,
            topics=(),
            report_counts=lambda: None,
            note_failures=lambda: False,
            cluster=SimpleNamespace(has_full_isr=lambda _: True),
        )
        catch_up = CatchUp(self.spec, self.ledger, self.throttle, context)
        catch_up.await_due()
        self.throttle.lift()
        self.rate = 0
        return catch_up.await_rest()


def batching(size, workers=1):
    batches, random = [[] for _ in range(workers)], Random(1)

    def program(values, _):
        for value in values:
            (batch := random.choice(batches)).append(value)
            if len(batch) == size:
                yield from ((each, FIRST) for each in batch)
                batch.clear()

    return program


def outbox(delay_s, loses_at_s=math.inf):
    queue = deque()

    def program(values, now_s):
        yield from ((value, FIRST) for value in values)
        queue.extend((now_s + delay_s, value) for value in values if int(now_s) != loses_at_s)
        while queue and queue[0][0] <= now_s:
            yield queue.popleft()[1], SECOND

    return program


@pytest.mark.parametrize(("size", "workers"), [(5000, 1), (100, 4)])
def test_every_due_input_of_a_program_that_batches_by_count_arrives(monkeypatch, size, workers):
    run = Simulation(monkeypatch, batching(size, workers))
    run.wait(20)

    awaited = run.finish()

    assert awaited.outcome == "caught-up"
    assert (run.ledger.unreached(awaited.due_ns), run.ledger.overtaken(awaited.due_ns)) == (0, [])
    assert run.ledger.waiting > 0


def test_a_backlog_of_one_batch_is_not_throttled_once_such_a_batch_was_seen(monkeypatch):
    run = Simulation(monkeypatch, batching(2000))
    run.wait(30)
    assert run.rate == 25

    run.wait(20)
    before = run.sent
    run.wait(30)

    assert run.sent - before == 30 * 200


def test_the_backlog_does_not_end_a_pause_of_the_input(monkeypatch):
    run, orders = Simulation(monkeypatch, outbox(0)), []
    spec = SimpleNamespace(settings=RATES)
    run.throttle.take([SimpleNamespace(order=orders.append, spec=spec)])

    run.throttle.pause(is_paused=True)
    run.wait(5)
    run.throttle.lift()
    run.throttle.pause(is_paused=False)
    run.throttle.lift()

    assert [Pace.ordered(order, 200).due()[0] for order in orders[1:]] == [0, 1]


@pytest.mark.parametrize(("speed", "lowest"), [(2, 1), (5, 1.25), (19, 4.75)])
def test_the_rate_follows_a_slow_program(monkeypatch, speed, lowest):
    queue, rates, backlogs = deque(), set(), []

    def program(values, now_s):
        queue.extend(values)
        rates.add(run.rate)
        backlogs.append(len(queue))
        due = int(now_s * speed) - int((now_s - STEP_S) * speed)
        return [(queue.popleft(), FIRST) for _ in range(min(due, len(queue)))]

    run = Simulation(monkeypatch, program)
    run.wait(300)

    assert min(rates) >= 1
    assert any(rate == pytest.approx(lowest, rel=0.3) for rate in rates)
    assert max(backlogs[len(backlogs) // 2 :]) < 10 * speed


def test_a_program_is_stalled_only_after_the_whole_limit_at_the_full_rate(monkeypatch):
    run = Simulation(monkeypatch, lambda *_: (), stuck_after_s=20)
    run.wait(10)
    before = run.sent

    assert run.finish().outcome == "stalled"
    assert run.sent - before >= 20 * 200


@pytest.mark.parametrize(
    ("is_dropped", "outcome"),
    [(lambda v: v == value_of(1, 20), "quiet"), (lambda v: key_of(v) == 5, "stalled")],
    ids=["one input", "a whole key"],
)
def test_a_loss_at_a_low_rate_is_not_a_stall(monkeypatch, is_dropped, outcome):
    def program(values, _):
        run.rate = 10
        return [(value, FIRST) for value in values if not is_dropped(value)]

    run = Simulation(monkeypatch, program, stuck_after_s=12)
    run.wait(5)

    assert run.finish().outcome == outcome


@pytest.mark.parametrize(("loses_at_s", "outcome"), [(math.inf, "caught-up"), (15, "quiet")])
def test_the_run_waits_for_an_output_that_lags_behind_another(monkeypatch, loses_at_s, outcome):
    run = Simulation(monkeypatch, outbox(5, loses_at_s), outputs=("a", "b"), stuck_after_s=20)
    rule = run.control().baseline.rule
    run.wait(10)

    assert rule == (("a",), ("b",))
    assert run.finish().outcome == outcome


def probed(monkeypatch, writers, **settings):
    """Return a program and its ledger. `writers` maps a partition to those who process it."""
    frozen = set()

    def program(values, _):
        return [(v, FIRST) for v in values for n in writers(key_of(v) % 2) if n not in frozen]

    run = Simulation(monkeypatch, program, **settings)
    control = run.control()
    instances = SimpleNamespace(
        running=lambda: [n for n in (0, 1) if n not in frozen],
        signal=lambda n, signal: frozen.add(n) if signal == "SIGSTOP" else frozen.discard(n),
        state=lambda n: "paused" if n in frozen else "running",
    )
    app = SimpleNamespace(
        spec=run.spec,
        instances=instances,
        stop=run,
        processed_since=run.ledger.processed_since,
        control=control,
    )
    return app, run.ledger


@pytest.mark.parametrize(
    ("groups", "is_repeated"), [([], True), (["a"], True), ([], False), (["a", "b"], False)]
)
def test_instances_that_each_process_everything_are_rejected(monkeypatch, groups, is_repeated):
    app, ledger = probed(monkeypatch, lambda _: (0, 1))

    with pytest.raises(UsageError, match="Use --app-instances 1"):
        probes.reject_redundant_instances(app, ledger, groups, is_repeated=is_repeated)
    assert probes.repeats_inputs(app.control)


@pytest.mark.parametrize(
    ("writers", "source"),
    [
        pytest.param(lambda partition: [partition] * 2, "in", id="each id is written twice"),
        pytest.param(lambda _: [1], "in", id="one instance stands by"),
        pytest.param(lambda _: ["whichever runs"], FEED, id="they compete for a feed"),
    ],
)
def test_instances_that_divide_the_work_are_accepted(monkeypatch, writers, source):
    app, ledger = probed(monkeypatch, writers, input=source)

    probes.reject_redundant_instances(
        app, ledger, [], is_repeated=probes.repeats_inputs(app.control)
    )

    assert app.instances.running() == [0, 1]


def test_a_command_is_a_launcher_only_if_the_work_continues_without_it(monkeypatch):
    probes.reject_launcher(*probed(monkeypatch, lambda partition: [partition]))

    with pytest.raises(UsageError, match="--app-service"):
        probes.reject_launcher(*probed(monkeypatch, lambda _: ["a container"]))


@pytest.mark.parametrize(("healthy_s", "least_s", "most_s"), [(50, 5, 10), (10, 25, 35)])
def test_the_time_since_a_loss_counts_towards_the_final_wait(
    monkeypatch, healthy_s, least_s, most_s
):
    def program(values, now_s):
        return [(value, FIRST) for value in values if int(now_s) != 2]

    run = Simulation(monkeypatch, program, stuck_after_s=40)
    run.wait(healthy_s)
    begin_s = run.now_s

    assert run.finish().outcome == "quiet"
    assert least_s <= run.now_s - begin_s <= most_s

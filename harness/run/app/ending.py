"""The end of a run with a user's program: the waits for its last outputs, and the final read."""

import time
from dataclasses import replace
from functools import partial

from harness.journals.app import AppSeen, OutputsRead
from harness.run.app.control import Control
from harness.run.app.final_read import read_outputs
from harness.run.app.pipeline import Pipeline
from harness.run.context import RunContext


def schedule_ending(app: Pipeline, context: RunContext, control: Control) -> None:
    """Add the waits and the final read to the run's last steps. `control` is the baseline's."""
    cluster_serves = context.await_working

    def await_working() -> bool:
        serves = cluster_serves()
        if serves and not (context.ended_early or control.lost):
            _await_program(app)
        app.clients.keeps_producers = False
        return serves

    context.await_working = await_working
    context.after_load += [partial(_finish, app, context), app.close_programs]


def _await_program(app: Pipeline) -> None:
    """Wait as after a case, and for one more commit, even from a new instance."""
    # The nemesis has set it to end its threads.
    app.stop.clear()
    app.has_other_lanes = False
    now_ns = app.recovery.note_disturbance()
    app.recovery.catch_up(began_ns=now_ns, limit_s=app.catch_up.left_s())
    app.matching.end_load()


def _finish(app: Pipeline, context: RunContext) -> None:
    awaited, problems = app.matching.finish()
    # Its outputs are complete, but it may have stopped committing, or lost an instance.
    is_open = app.recovery.is_stalled and awaited.outcome == "caught-up"
    app.record(replace(awaited, outcome="unfinished") if is_open else awaited)
    for stage in app.stages:
        stage.record(AppSeen(time_ns=time.monotonic_ns(), profile=stage.traffic().profile))
    app.record(app.other_topics.unreplicated())
    problems += app.around.endpoint.problems() if app.around.endpoint else []
    # The program still runs: a dump may query it, and it must end its transactions.
    problems += read_outputs(app.spec, app.clients.observers, context)
    app.record(OutputsRead(time_ns=time.monotonic_ns(), problems=tuple(problems)))
    context.stop_clients("observer", limit_s=30.0)

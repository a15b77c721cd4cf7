"""The end of a run with a user's program: the waits for its last outputs, and the final read."""

import time
from dataclasses import dataclass, replace

from harness.journals.app import AppSeen, OutputsRead
from harness.run.app.control import Control
from harness.run.app.final_read import read_outputs
from harness.run.app.pipeline import Pipeline
from harness.run.context import RunContext
from harness.run.parts import RunPart


@dataclass(frozen=True)
class Ending(RunPart):
    """`control` is the baseline's."""

    app: Pipeline
    context: RunContext
    control: Control

    def await_progress(self, *, is_served: bool) -> None:
        if is_served and not (self.context.ended_early or self.control.lost):
            self._await_program()
        self.app.clients.keeps_producers = False

    def after_load(self) -> None:
        self._finish()
        self.app.close_programs()

    def _await_program(self) -> None:
        """Wait as after a case, and for one more commit, even from a new instance."""
        app = self.app
        # The nemesis has set it to end its threads.
        app.stop.clear()
        app.shared.has_other_tracks = False
        now_ns = app.recovery.note_disturbance()
        app.recovery.catch_up(began_ns=now_ns, limit_s=app.catch_up.left_s())
        app.matching.end_load()

    def _finish(self) -> None:
        app, context = self.app, self.context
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

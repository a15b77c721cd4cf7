"""The end of a run with a user's program: the waits for its last outputs, and the final read."""

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from harness.core.app.model import Application
from harness.core.errors import KafkaChaosError
from harness.journals.app import AppEvent, AppPending, AppSeen, OutputsRead
from harness.run.app.catch_up import CatchUp
from harness.run.app.control import Control
from harness.run.app.endpoint import RecordingEndpoint
from harness.run.app.final_read import read_outputs
from harness.run.app.other_topics import OtherTopics
from harness.run.app.recovery import Recovery
from harness.run.app.results import ResultWatch
from harness.run.client_process import ClientProcess
from harness.run.context import RunContext


@dataclass(frozen=True, slots=True, kw_only=True)
class Ending:
    """`control` is the result of the baseline, and `results` is None without queries."""

    app: Application
    context: RunContext
    control: Control
    catch_up: CatchUp
    recovery: Recovery
    results: ResultWatch | None
    other_topics: OtherTopics
    endpoint: RecordingEndpoint | None
    observers: Sequence[ClientProcess]
    find_pending: Callable[[], list[AppPending]]
    record: Callable[[AppEvent], None]

    def schedule(self) -> None:
        """Add the waits and the final read to the run's last steps."""
        cluster_serves = self.context.await_working

        def await_working() -> bool:
            serves = cluster_serves()
            if serves and not (self.context.ended_early or self.control.lost):
                self._await_due()
            return serves

        self.context.await_working = await_working
        self.context.after_load.append(self._finish)

    def _await_due(self) -> None:
        if self.results:
            self.recovery.await_rejoin()
            self.results.end_input()
        # The other instances may have caught up for one that its group has removed.
        elif self.catch_up.await_due() != "stalled" and self.recovery.await_rejoin():
            self.catch_up.await_due()

    def _finish(self) -> None:
        problems = self._await_rest()
        self.record(AppSeen(time_ns=time.monotonic_ns(), profile=self.app.traffic().profile))
        self.record(self.other_topics.unreplicated())
        problems += self.endpoint.problems() if self.endpoint else []
        # The program still runs: a dump may query it, and it must end its transactions.
        problems += read_outputs(self.app.spec, self.observers, self.context)
        self.record(OutputsRead(time_ns=time.monotonic_ns(), problems=tuple(problems)))
        self.context.stop_clients("observer", limit_s=30.0)

    def _await_rest(self) -> list[str]:
        """Wait for the outputs after the load has stopped, and return the problems."""
        if self.results:
            self.record(self.results.finish())
            return []
        control, catch_up = self.control, self.catch_up
        awaited = catch_up.end_with(control.baseline) if control.lost else catch_up.await_rest()
        self.record(awaited)
        return self._record_pending() if awaited.outcome in ("quiet", "stalled") else []

    def _record_pending(self) -> list[str]:
        """Journal the inputs that wait in other topics; return the problem if that fails."""
        try:
            for pending in self.find_pending():
                self.record(pending)
        except KafkaChaosError as error:
            return [f"Its other topics could not be searched for the missing inputs: {error}"]
        return []

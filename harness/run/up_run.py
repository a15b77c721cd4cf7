"""The run behind `kafka-chaos up`, whose cluster serves external clients."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from harness.run.context import RunContext
from harness.run.kinds import run_of
from harness.run.scenario_run import ScenarioRun


@dataclass(frozen=True, slots=True)
class OpenRun(ScenarioRun):
    """A scenario run that calls `ready` once the cluster is up, before any fault."""

    ready: Callable[[RunContext], None]

    def described(self) -> Mapping[str, Any]:
        return run_of(self.scenario).described()

    def carry_out(self, context: RunContext) -> None:
        """Call `ready`, then run the scenario."""
        # External clients connect as soon as `ready` has been called.
        run = run_of(self.scenario)
        run.prepare(context)
        self.ready(context)
        run.carry_out(context)

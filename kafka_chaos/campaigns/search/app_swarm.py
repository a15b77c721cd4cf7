"""Choose the faults of one run of a search that tests a user's application."""

from collections.abc import Sequence
from dataclasses import dataclass

from faults.app_kill import AppKill
from faults.app_pause import AppPause
from faults.app_scale import AppScale
from faults.app_stop import AppStop
from faults.scheduling.patterns import Recovering
from harness.core.fault import Fault
from harness.core.pattern import Alone, Pattern
from harness.core.support.rotation import cycled
from harness.core.workload_hooks import workload_hooks
from kafka_chaos.campaigns.search.swarm import Swarm

APP_FAMILY: tuple[Fault, ...] = (AppStop(), AppPause(), AppScale())
"""Not app_wipe: only the user knows whether the program must survive the loss of its state."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AppSwarm(Swarm):
    """Hits the program in every run, and never destroys Kafka's copy of its records."""

    def faults(self, *, is_destructive: bool, required: Sequence[Fault] = ()) -> list[Fault]:
        """Return a kill, one other fault on the program, and one outage of a broker."""
        del is_destructive
        app = workload_hooks(self.scenario.workload).application
        may_scale = app is not None and all(each.instances > 1 for each in app.programs)
        others = self.possible(each for each in APP_FAMILY if may_scale or each != AppScale())
        other = [cycled(others, f"{self.stream}/app", self.index)] if others else []
        return [*required, AppKill(), *other, *self._outage()]

    def patterns(
        self, faults: Sequence[Fault], *, required: Sequence[Pattern] = ()
    ) -> tuple[Pattern, ...]:
        """Return only patterns that do not aim at the replicas of one partition."""
        del faults
        return (*required, Recovering(), Alone())

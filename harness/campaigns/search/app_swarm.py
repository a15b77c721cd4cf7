"""Choose the faults of one run of a search that tests a user's application."""

from collections.abc import Sequence
from dataclasses import dataclass

from harness.campaigns.search.swarm import Swarm
from harness.core.support.rotation import cycled
from harness.core.workload_hooks import workload_hooks

APP_FAMILY = ("app_stop", "app_pause", "app_scale")
"""Not app_wipe: only the user knows whether the program must survive the loss of its state."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AppSwarm(Swarm):
    """Hits the program in every run, and never destroys Kafka's copy of its records."""

    def faults(self, *, is_destructive: bool, required: Sequence[str] = ()) -> list[str]:
        """Return a kill, one other fault on the program, and one outage of a broker."""
        del is_destructive
        app = workload_hooks(self.scenario.workload).application
        may_scale = app is not None and app.instances > 1
        others = self._possible([name for name in APP_FAMILY if may_scale or name != "app_scale"])
        other = [cycled(others, f"{self.stream}/app", self.index)] if others else []
        return [*required, "app_kill", *other, *self._outage()]

    def patterns(self, faults: Sequence[str], *, required: Sequence[str] = ()) -> list[str]:
        """Return only patterns that do not aim at the replicas of one partition."""
        del faults
        return [*required, "recovering", "alone"]

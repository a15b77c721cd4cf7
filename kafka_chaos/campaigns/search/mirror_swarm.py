"""Choose the faults of one run of a search that tests MirrorMaker."""

from collections.abc import Sequence
from dataclasses import dataclass

from faults.mirror_cut import MirrorCut
from faults.mirror_kill import MirrorKill
from faults.mirror_target import MirrorTarget
from harness.core.fault import Fault
from harness.core.support.rotation import cycled
from kafka_chaos.campaigns.search.app_swarm import AppSwarm

MIRROR_FAMILIES: tuple[tuple[Fault, ...], ...] = (
    (MirrorKill(), MirrorKill(slow_link=True), MirrorKill(how="stop"), MirrorKill(how="pause")),
    (MirrorCut(), MirrorCut(side="source"), MirrorTarget(), MirrorTarget(how="pause")),
)


@dataclass(frozen=True, slots=True, kw_only=True)
class MirrorSwarm(AppSwarm):
    """Hits MirrorMaker and its surroundings in every run, and never destroys records."""

    def faults(self, *, is_destructive: bool, required: Sequence[Fault] = ()) -> list[Fault]:
        del is_destructive
        own = (
            cycled(family, f"{self.stream}/mirror/{number}", self.index)
            for number, family in enumerate(MIRROR_FAMILIES)
        )
        return [*required, *own, *self._outage()]

"""The run that tests MirrorMaker. Its own cluster is the source."""

from collections.abc import Callable, Mapping
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from typing import Any

from confluent_kafka import KafkaException

from harness.core.errors import ClusterBroken, WaitTimeout
from harness.core.mirror import MIRROR, MirrorSpec
from harness.parsers.mirror.description import description
from harness.provision.mirror_maker import mirror_command
from harness.run.context import RunContext
from harness.run.mirror.failover import Failover
from harness.run.mirror.session import MirrorSession
from harness.run.nemesis import plan
from harness.run.parts import Closing, RunPart
from harness.run.scenario_run import ScenarioRun


@dataclass(frozen=True, slots=True)
class MirrorRun(ScenarioRun):
    """Starts the mirror before the load, and loses the source after the faults."""

    spec: MirrorSpec

    def described(self) -> Mapping[str, Any]:
        # A dataclass with slots is recreated, which breaks `super()` without arguments.
        return {**ScenarioRun.described(self), "mirror": self.spec}

    def preflight(self, say: Callable[[str], None]) -> None:
        for line in description(self.spec, self.cluster.brokers):
            say(line)
        mirror_command(self.spec.release, say=say)

    def _apply_load(self, context: RunContext) -> None:
        context.spoils_cluster, scope = True, ExitStack()
        context.parts.add(Closing(scope.close))
        with context.phase("mirror", "the target and MirrorMaker to start"):
            session = MirrorSession(self.spec, self.topics(context.seed)[0], context, scope)
            session.start()
            session.baseline()
        context.fault_state[MIRROR] = session.worker
        context.parts.add(_Copying(session))
        ScenarioRun._apply_load(self, context)
        if context.stop.is_set() or context.ended_early:
            return
        failover = Failover(session, context)
        with context.phase("failover"):
            if _succeeds(session.await_copying, "The mirror had not recovered", context):
                problem = "The groups' last checkpoints were not checked"
                _succeeds(session.require_checkpoints, problem, context)
            # Further attempts at a step have other ids than numbers.
            lose = partial(failover.lose_source, len(plan(self.scenario, context.seed)) + 1)
            if _succeeds(lose, "The failover was not completed", context):
                context.parts.add(_FinalRead(failover, context))
        session.worker.require_routes()


@dataclass(frozen=True)
class _Copying(RunPart):
    """Delays each fault until the mirror copies again."""

    session: MirrorSession
    watches_load = True

    def await_load(self, limit_s: float) -> None:
        self.session.await_copying(limit_s)


@dataclass(frozen=True)
class _FinalRead(RunPart):
    """Reads both clusters after a completed failover."""

    failover: Failover
    context: RunContext

    def after_load(self) -> None:
        read = partial(self.failover.read, self.context.run_dir.path)
        _succeeds(read, "The clusters of the mirror were not read", self.context)


def _succeeds(step: Callable[[], None], problem: str, context: RunContext) -> bool:
    try:
        step()
    except (ClusterBroken, WaitTimeout, KafkaException) as error:
        context.note([f"{problem}: {error}"])
        return False
    return True

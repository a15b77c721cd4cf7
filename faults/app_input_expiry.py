"""Let inputs expire while the user's application is down."""

import time
from collections.abc import Sequence
from dataclasses import dataclass, replace
from random import Random
from typing import ClassVar

from faults.support.app_instances import (
    AppFault,
    app_traits,
    application_of,
    await_quiet,
    occurs,
    take_down,
)
from harness.core.app.model import (
    EXPIRED,
    FEED,
    INPUTS_PAUSED,
    INSTANCES,
    KEY_BURST,
    KEYS,
    Application,
)
from harness.core.cluster import Broker, Nodes
from harness.core.errors import NotInjected, UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import Evidence, FaultTraits, Target, fault
from harness.core.scenario import Scenario, Step
from harness.core.workload_hooks import workload_hooks

_COMMIT_S = 70.0
"""Kafka Connect commits every 60 s by default."""
_SEND_S = 30.0
_REFUSALS = 3
"""An instance that has been started this often without any progress refuses to continue."""


@fault("app_input_expiry")
@dataclass(frozen=True, slots=True)
class AppInputExpiry:
    """Stop the program, and delete the inputs that are sent meanwhile; heal by restarting it.

    Models an outage that is longer than the retention. The program's committed offsets are then out
    of range. It may skip the deleted inputs, or refuse to continue by exiting, but it must process
    those that were sent after them. If it refuses, the heal moves its offsets to the start of the
    log, as an operator would. If it stays up without working, it has hung, unless `--app-liveness`
    says that a probe would end it.

    Evidence: the leaders report the new start offsets, and the program then processes new inputs.

    Limits: it is injected only if you name it. The program must commit all of its first input
    within 70 s of a pause. If it still refuses after the heal, the run ends. The run's producer
    must be idempotent, and the run must have no consumer.
    """

    traits: ClassVar[FaultTraits] = app_traits(
        "the log must start beyond the committed offsets, and the program must then continue"
    )
    changes_input: ClassVar[bool] = True
    own_target: ClassVar[Target] = AppFault.own_target
    extra_lease_s: ClassVar[float] = 600.0
    evidence_labels: ClassVar[EvidenceLabels] = {
        **AppFault.evidence_labels,
        INPUTS_PAUSED: EvidenceLabel("the input's history", "it paused after {} inputs"),
        EXPIRED: EvidenceLabel("start offsets", "{} inputs expired"),
        "refused": EvidenceLabel("the program's output", "it refused to skip them: {}"),
    }

    def resolve_step(self, step: Step, random: Random, scenario: Scenario) -> Step:
        del random
        app = workload_hooks(scenario.workload).application
        if app and app.input == FEED and not step.case:
            raise UsageError("app_input_expiry needs an input topic: give --app-input.")
        roles = {client.role for client in scenario.workload.clients(scenario.contract)}
        if not scenario.contract.idempotent or roles - {"producer", "observer"}:
            raise UsageError(
                "Inputs can expire only in a run with an idempotent producer and no consumer."
            )
        return step

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        app = application_of(cluster)
        app.pause_inputs(is_paused=True)
        try:
            # A correct program needs its uncommitted inputs again.
            if not (
                await_quiet(app) and occurs(app, app.expiry.is_committed, _COMMIT_S, "a commit")
            ):
                raise NotInjected("The program did not commit all of its inputs.")
            app.expiry.save()
            stopped = take_down(cluster, range(app.spec.instances), is_graceful=True)
            before = app.acknowledged_inputs()
            _send_every_key(app)
            app.pause_inputs(is_paused=True)
            expired = app.expiry.delete() if await_quiet(app) and stopped.observed else 0
            cluster.fault_state[EXPIRED] = time.monotonic_ns()
            _send_every_key(app)
        finally:
            app.pause_inputs(is_paused=False)
        details = {**stopped.details, INPUTS_PAUSED: before, EXPIRED: expired}
        return replace(stopped, observed=expired > 0, details=details)

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        app, since_ns = application_of(cluster), cluster.fault_state.get(EXPIRED)
        evidence = AppFault().heal(cluster, victims)
        if since_ns is None:
            return evidence
        starts = _starts(app)
        if _continues(app, since_ns) or (_starts(app) == starts and not app.spec.liveness_s):
            return replace(evidence, details={**evidence.details, "refused": False})
        take_down(cluster, cluster.fault_state[INSTANCES])
        app.remove_members()
        try:
            app.expiry.skip()
        finally:
            evidence = AppFault().heal(cluster, victims)
        if not _continues(app, since_ns):
            # Its stall is no violation, and no later fault would show anything.
            app.stop.set()
            question = "does the program keep its offsets outside Kafka?"
            evidence = replace(evidence, observed=False, question=question)
        return replace(evidence, details={**evidence.details, "refused": True})


def _send_every_key(app: Application) -> None:
    due = app.acknowledged_inputs() + KEYS * KEY_BURST * app.spec.producers * len(app.spec.inputs)
    app.pause_inputs(is_paused=False)
    occurs(app, lambda: app.acknowledged_inputs() >= due, _SEND_S, "an input of every key")


def _starts(app: Application) -> list[int]:
    return [app.instances.starts(number) for number in range(app.spec.instances)]


def _continues(app: Application, since_ns: int) -> bool:
    before = _starts(app)

    def is_decided() -> bool:
        starts = (now - then for now, then in zip(_starts(app), before, strict=True))
        return app.has_processed_since(since_ns) or max(starts) >= _REFUSALS

    limit_s = app.spec.stuck_after_s + app.startup_s
    occurs(app, is_decided, limit_s, "the program to continue after its inputs have expired")
    return app.has_processed_since(since_ns)

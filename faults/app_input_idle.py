"""Stop the input of the user's application for a while."""

from collections.abc import Sequence
from dataclasses import dataclass
from random import Random
from typing import ClassVar

from faults.scheduling.targets import TheApp
from faults.support.app_instances import QUIET_WITHIN_S, app_traits, application_of, await_quiet
from harness.core.app.model import FEED, INPUTS_PAUSED
from harness.core.cluster import Broker, Nodes
from harness.core.errors import UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import Evidence, FaultTraits, Target, fault
from harness.core.scenario import Scenario, Step
from harness.core.workload_hooks import workload_hooks

_MARKERS_S = 45.0


@fault("app_input_idle")
@dataclass(frozen=True, slots=True)
class AppInputIdle:
    """Send no input; heal by sending again. The program must then continue.

    Models a night or a weekend, in which connections, sessions and transactions may time out.

    Evidence: no input is acknowledged for 2 s, after which the hold begins, nor during the hold.
    With `marker`, the end offset of every input partition then grows by one.

    Limits: the program may hold its last inputs back until the input resumes, as one that writes
    full batches does. `marker` needs `--app-input`, and Kafka 0.11 or later.

    Attributes:
        marker: each input partition ends in the commit marker of an empty transaction, so a fetch
            returns a batch without a record for the program.
    """

    traits: ClassVar[FaultTraits] = app_traits("no input may be acknowledged until the heal")
    changes_input: ClassVar[bool] = True
    own_target: ClassVar[Target] = TheApp()
    extra_lease_s: ClassVar[float] = QUIET_WITHIN_S + _MARKERS_S
    evidence_labels: ClassVar[EvidenceLabels] = {
        INPUTS_PAUSED: EvidenceLabel("the input's history", "it paused after {} inputs"),
        "markers": EvidenceLabel("end offsets", "{} partitions got a marker"),
        "acknowledged": EvidenceLabel("the input's history", "{} inputs came during the hold"),
    }

    marker: bool = False

    def resolve_step(self, step: Step, random: Random, scenario: Scenario) -> Step:
        del random
        app = workload_hooks(scenario.workload).application
        if self.marker and app and app.input == FEED and not step.case:
            raise UsageError("app_input_idle(marker=on) needs an input topic: give --app-input.")
        return step

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        app = application_of(cluster)
        app.pause_inputs(is_paused=True)
        is_confirmed = await_quiet(app)
        count = cluster.fault_state[INPUTS_PAUSED] = app.acknowledged_inputs()
        details = {INPUTS_PAUSED: count}
        if self.marker and is_confirmed:
            details["markers"] = app.write_markers()
            is_confirmed = details["markers"] == len(app.spec.inputs) * app.spec.partitions
        return Evidence("inject", observed=is_confirmed, details=details)

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        app = application_of(cluster)
        meanwhile = app.acknowledged_inputs() - cluster.fault_state.get(INPUTS_PAUSED, 0)
        # A program that hangs confirms no input of an HTTP feed, so the heal awaits none.
        app.pause_inputs(is_paused=False)
        return Evidence("heal", observed=not meanwhile, details={"acknowledged": meanwhile})

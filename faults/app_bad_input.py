"""Give the user's application inputs that it must not pass on."""

from collections.abc import Sequence
from dataclasses import dataclass
from random import Random
from typing import ClassVar

from faults.scheduling.targets import TheApp
from faults.support.app_instances import app_traits, application_of
from harness.core.app.model import FEED, BadInput
from harness.core.cluster import Broker, Nodes
from harness.core.errors import UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import Evidence, FaultTraits, Target, fault
from harness.core.scenario import Scenario, Step
from harness.core.workload_hooks import workload_hooks


@fault("app_bad_input")
@dataclass(frozen=True, slots=True)
class AppBadInput:
    """Write one extra record to each partition that gets inputs. There is nothing to heal.

    A `duplicate` repeats a recent input, and a second output for it is an `app-duplicate`. An
    `aborted` record has a new id and is part of an aborted transaction, so an output for it is an
    `app-phantom`. A `malformed` one is not valid UTF-8, and the program must continue after it.

    Evidence: the broker acknowledges the records, and the abort.

    Limits: it needs `--app-input`. The records have the header `kafka-chaos-bad-input`.

    Attributes:
        kind: `duplicate`, `aborted` or `malformed`.
    """

    traits: ClassVar[FaultTraits] = app_traits("the broker must acknowledge the extra records")
    changes_input: ClassVar[bool] = True
    own_target: ClassVar[Target] = TheApp()
    evidence_labels: ClassVar[EvidenceLabels] = {
        "written": EvidenceLabel("broker's responses", "{} records were acknowledged")
    }

    kind: BadInput = "malformed"

    def resolve_step(self, step: Step, random: Random, scenario: Scenario) -> Step:
        del random
        app = workload_hooks(scenario.workload).application
        if app and app.input == FEED and not step.case:
            raise UsageError("app_bad_input needs an input topic: give --app-input.")
        return step

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        written = application_of(cluster).send_bad_inputs(self.kind)
        return Evidence("inject", observed=written > 0, details={"written": written})

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del cluster, victims
        return Evidence("heal", observed=True)

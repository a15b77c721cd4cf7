"""Send the inputs of the user's application in small committed transactions."""

from collections.abc import Sequence
from dataclasses import dataclass
from random import Random
from typing import ClassVar

from faults.scheduling.targets import TheApp
from faults.support.app_instances import app_traits, application_of, await_state, has_state
from harness.core.app.model import FEED
from harness.core.cluster import Broker, Nodes
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import Evidence, FaultTraits, Target, fault
from harness.core.hit import HIT_COUNT
from harness.core.scenario import Scenario, Step
from harness.core.version import FIRST_IDEMPOTENCE, numbers
from harness.core.workload_hooks import workload_hooks


@fault("app_input_transactions")
@dataclass(frozen=True, slots=True)
class AppInputTransactions:
    """Send inputs in small committed transactions, whose markers leave gaps between the offsets.

    Models a transactional producer upstream, such as Kafka Streams with `exactly_once_v2`. These
    are ordinary inputs, which must come out. The program is frozen for the second or two that they
    take, because one that keeps up would get each transaction in a fetch of its own.

    Evidence: while no instance runs, every input partition that gets records gets two gaps, each
    with records on both sides.

    Limits: it needs `--app-input`, Kafka 0.11 or later, and the permission to use transactional ids
    that begin with `kafka-chaos-`. It ignores `--rate`, and is over before its hold begins.
    """

    traits: ClassVar[FaultTraits] = app_traits("every input partition must get gaps between inputs")
    changes_input: ClassVar[bool] = True
    own_target: ClassVar[Target] = TheApp()
    extra_lease_s: ClassVar[float] = 90.0
    evidence_labels: ClassVar[EvidenceLabels] = {
        "with_gaps": EvidenceLabel("the input's offsets", "{} partitions got gaps"),
    }

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        is_old = () < numbers(cluster.kafka) < FIRST_IDEMPOTENCE
        return "app_input_transactions needs Kafka 0.11 or later." if is_old else None

    def resolve_step(self, step: Step, random: Random, scenario: Scenario) -> Step:
        del random
        app = workload_hooks(scenario.workload).application
        if app and app.input == FEED and not step.case:
            raise UsageError("app_input_transactions needs an input topic: give --app-input.")
        return step

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        app = application_of(cluster)
        running = app.instances.running()
        try:
            for number in running:
                app.instances.signal(number, "SIGSTOP")
            is_frozen = has_state(await_state(app, running, "paused"), "paused")
            has_gaps = app.send_transactions()
        finally:
            for number in running:
                app.instances.signal(number, "SIGCONT")
        count = sum(has_gaps.values())
        # Ordinary inputs have been sent, so another attempt can take the place of this one.
        missed = {HIT_COUNT: 0} if count < len(has_gaps) else {}
        return Evidence(
            "inject",
            observed=is_frozen and not missed,
            details={"with_gaps": count, **missed},
            question="" if count else "does the cluster permit transactions? See clients/*.log.",
        )

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del cluster, victims
        return Evidence("heal", observed=True)

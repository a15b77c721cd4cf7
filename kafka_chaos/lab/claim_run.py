"""Run a claim's script on a cluster."""

import shlex
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from harness.cluster.pool import ClusterPool
from harness.core.cluster import TopicSpec
from harness.core.contract import Contract
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import PreconditionUnmet, WaitTimeout
from harness.core.workload import ClientSpec
from harness.journals.run_dir import SCHEMA, canonical_json
from harness.run.context import RunContext
from kafka_chaos.lab.claim import Claim
from kafka_chaos.lab.lab import Lab
from workloads.send_poll import SendPoll


@dataclass(frozen=True, slots=True, kw_only=True)
class ClaimRun:
    """One claim on one Kafka version. `name` is also the topic; `before` is passed to `Lab`."""

    name: str
    claim: Claim
    kafka: str
    before: Callable[[Lab, str], None] = lambda *_: None

    @property
    def cluster(self) -> ClusterSpec:
        patch = self.claim.variation.patch
        return ClusterSpec(
            kafka=self.kafka,
            kafka_patch=str(patch.path) if patch else None,
            kafka_patch_sha512=patch.sha512 if patch else None,
            brokers=self.claim.brokers,
            controllers=self.claim.controllers,
            heap_mib=self.claim.heap_mib,
            log_dirs=self.claim.log_dirs,
            disk_mib=self.claim.disk_mib,
            config=tuple(sorted(self.claim.config(self.kafka).items())),
        )

    @property
    def client(self) -> None:
        """Claims test brokers, so they always use the default client library."""

    @property
    def contract(self) -> Contract:
        """The claim's contract, reduced to what this Kafka version supports."""
        return self.claim.contract.kept_by(self.kafka)

    @property
    def full_isr_within_s(self) -> float:
        return self.claim.full_isr_within_s

    @property
    def _workload(self) -> SendPoll:
        return SendPoll(
            topic=self.name,
            partitions=len(self.claim.assignment),
            consumers=0,
            subscribers=0,
            isolation=self.claim.isolation,
        )

    def pool(self, shared: ClusterPool) -> ClusterPool:
        return ClusterPool() if self.claim.needs_fresh_cluster else shared

    def topics(self, seed: int) -> tuple[TopicSpec, ...]:  # noqa: ARG002 (protocol signature)
        (topic,) = self._workload.topics(self.contract)
        return (replace(topic, assignment=self.claim.assignment),)

    def readers(self) -> tuple[ClientSpec, ...]:
        return self._workload.readers(self.contract)

    def described(self) -> Mapping[str, Any]:
        """Return the fields of run.json that only a claim has."""
        return {
            "scenario": self.name,
            "claim": self.name,
            "varied": self.claim.variation.words(),
            "provokes": [],
            "duration_s": 0.0,
            # Scripts send few records, and check the counts themselves.
            "fewest_acked": 1,
            "clients": [
                {"process": reader.process, "role": reader.role, "mode": None}
                for reader in self.readers()
            ],
        }

    def again(self, run: Path, seed: int) -> str:  # noqa: ARG002 (a claim is rerun by name)
        """Return the command that repeats this run."""
        variation = self.claim.variation
        flags = {"acks": "--acks", "min_isr": "--min-isr"}
        varied = [f" {flags[name]} {value}" for name, value in variation.contract.items()]
        varied += [f" --set {name}={value}" for name, value in variation.config.items()]
        if variation.patch:
            varied.append(f" --kafka-patch {shlex.quote(str(variation.patch.path))}")
        command = f"kafka-chaos claims run {self.name} --kafka {self.kafka} --seed {seed}"
        return command + "".join(varied)

    def plan_json(self, seed: int) -> str:
        """Return plan.json, which holds the claim and its expectation instead of steps."""
        expectation = self.claim.expectation(self.kafka)
        return canonical_json(
            {
                "schema": SCHEMA,
                "scenario": self.name,
                "claim": {
                    "number": self.claim.number,
                    "sentence": self.claim.sentence,
                    "source": self.claim.source,
                    "expected": expectation.words if expectation else None,
                },
                "seed": seed,
                "steps": [],
            }
        )

    def carry_out(self, context: RunContext) -> None:
        """Run the script. An unmet precondition ends it and is recorded."""
        context.start_clock()
        always = self.claim.variation.contract
        lab = Lab(
            context,
            self.contract,
            always=always,
            before=self.before,
            has_transactions=self.claim.isolation == "read_committed",
        )
        try:
            with context.phase("faults"):
                self.claim.script(lab)
        except (PreconditionUnmet, WaitTimeout) as error:
            lab.note_unmet(str(error))
            context.progress.say(f"A precondition was not met: {error}")
        finally:
            with context.phase("heal"):
                lab.finish()

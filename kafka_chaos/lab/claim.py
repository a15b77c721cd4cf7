"""Claims: statements about Kafka, each with the experiment that tests it."""

import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Literal, get_args

from harness.core.contract import Contract
from harness.core.errors import UsageError
from harness.core.support.registry import Registry
from harness.core.version import Versions
from kafka_chaos.lab.finding import Test
from kafka_chaos.lab.lab import Lab
from kafka_chaos.lab.variation import Variation
from workloads.clients.client_config import Isolation

log = logging.getLogger(__name__)

Subject = Literal[
    "leader epochs",
    "log end and high watermark",
    "the ISR",
    "acks and min.insync.replicas",
    "fetch sessions",
    "idempotence and order",
    "consumer groups",
    "transactions",
    "disks",
    "something else",
]


@dataclass(frozen=True, slots=True, kw_only=True)
class Expectation:
    """The expected behaviour of some Kafka versions.

    `words` describes it briefly enough for a table cell, such as "loses the batch".
    """

    versions: Versions = field(default_factory=Versions)
    words: str
    test: Test


@dataclass(frozen=True, slots=True, kw_only=True)
class Claim:
    """A statement about Kafka, and the script that tests it.

    Attributes:
        number: a stable identifier; gaps in the numbering have no meaning.
        source: the KIP, issue or Kafka code that the statement comes from.
        expects: the first entry that covers a version applies. Other versions are not tested.
        contract: the producers' settings, unless the script overrides them.
        assignment: each partition's replicas by node id, preferred leader first.
        controllers: isolated controllers (KRaft), or extra brokers that start first and act as
            controller (ZooKeeper). With 0, the brokers are the controllers.
        config: returns the broker properties for a Kafka version.
        isolation: that of the final read; read_committed for a script with transactions.
        disk_mib: the size of each log directory's own file system, which disk faults need.
        needs_fresh_cluster: never reuse a cluster, for example because the script reads counters.
        full_isr_within_s: the time allowed for the ISRs to recover at the end.
        variation: the user's overrides.
    """

    number: int
    sentence: str
    source: str
    expects: tuple[Expectation, ...]
    script: Callable[[Lab], None]
    subject: Subject = "something else"
    contract: Contract = field(default_factory=Contract)
    assignment: tuple[tuple[int, ...], ...] = ((1, 2, 3),)
    brokers: int = 3
    controllers: int = 1
    config: Callable[[str], Mapping[str, str]] = lambda _: {}
    heap_mib: int = 256
    log_dirs: int = 1
    disk_mib: int = 0
    needs_fresh_cluster: bool = False
    full_isr_within_s: float = 90.0
    isolation: Isolation = "read_uncommitted"
    variation: Variation = field(default_factory=Variation)

    def __post_init__(self) -> None:
        for replicas in self.assignment:
            if len(replicas) != self.contract.replication_factor:
                raise UsageError(
                    f"Claim {self.number}: the replicas {replicas} are not the "
                    f"{self.contract.replication_factor} of the contract."
                )
            if not set(replicas) <= set(range(1, self.brokers + 1)):
                raise UsageError(
                    f"Claim {self.number}: the replicas {replicas} are not all among the "
                    f"{self.brokers} brokers."
                )

    def varied(self, variation: Variation) -> "Claim":
        """Return the claim with the variation's overrides applied."""
        return replace(
            self,
            contract=replace(self.contract, **variation.contract),
            config=lambda kafka: {**self.config(kafka), **variation.config},
            variation=variation,
        )

    def spoken_of(self) -> dict[str, str]:
        """Return the expected behaviour by version range, such as "0.11 and later"."""
        words = {str(e.versions): e.words for e in self.expects}
        if len(words) > 1 and "all" in words:
            words["all others"] = words.pop("all")
        return words

    def expectation(self, kafka: str) -> Expectation | None:
        """Return the expectation for a version; None if the claim does not apply to it."""
        return next((e for e in self.expects if kafka in e.versions), None)


CLAIMS: Registry[Callable[[], Claim]] = Registry("claim", "kafka_chaos.claims")
claim = CLAIMS.register


def claims_by_subject() -> dict[str, dict[str, Claim]]:
    """Return the claims by subject and name, in catalogue order."""
    named = sorted(((name, make()) for name, make in CLAIMS.items()), key=lambda c: c[1].number)
    grouped = {
        subject: {name: claim for name, claim in named if claim.subject == subject}
        for subject in get_args(Subject)
    }
    return {subject: claims for subject, claims in grouped.items() if claims}


def find_claim(word: str) -> tuple[str, Claim]:
    """Look up a claim by name or number; raise UsageError if there is none.

    A custom claim keeps its number if a built-in one has the same, with a warning.
    """
    if word.isdigit():
        names = [name for name, make in CLAIMS.items() if make().number == int(word)]
        names.sort(key=lambda name: CLAIMS.is_built_in(CLAIMS[name]))
        if len(names) > 1:
            log.warning(
                "The claims %s have the number %s, which selects %s. Select the others by name.",
                " and ".join(names),
                word,
                names[0],
            )
        if names:
            return names[0], CLAIMS[names[0]]()
        known = ", ".join(str(n) for n in sorted(make().number for make in CLAIMS.values()))
        raise UsageError(f"There is no claim number {word}. There are: {known}.")
    return word, CLAIMS[word]()

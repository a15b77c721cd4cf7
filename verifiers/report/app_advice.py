"""The usual fix for a failed case of the checklist, by client library."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from harness.core.app_traffic import AppProfile
from harness.journals.verdict_sections import CaseResult

_LIBRARIES = {
    "librdkafka": ("rdkafka", "confluent-kafka"),
    "Java": ("apache-kafka-java",),
    "kafka-python": ("kafka-python", "aiokafka"),
}
"""Families with the same settings, and parts of the names that their clients report."""
_SEMANTICS = "Kafka's documentation, Message Delivery Semantics"
_PRODUCER = "Kafka's documentation, Producer Configs"
_CONSUMER = "Kafka's documentation, Consumer Configs"
_KILLS = tuple(
    f"kill-{when}-{request}"
    for when in ("before", "after")
    for request in ("produce", "commit", "txn-commit", "end-txn")
)
_OUTAGES = (
    "endpoint-fails", "endpoint-times-out", "dependency-reset", "dependency-cut",
    "dependency-paused", "dependency-killed",
)  # fmt: skip


@dataclass(frozen=True, slots=True, kw_only=True)
class Advice:
    """It applies to an `anomaly` in one of the `cases`, `given` what was seen of the program."""

    cases: tuple[str, ...]
    anomaly: str
    cause: str
    fix: str
    source: str
    by_library: Mapping[str, str] = field(default_factory=dict)
    given: Callable[[AppProfile], bool] = lambda _: True

    def fix_for(self, profile: AppProfile) -> str:
        return self.by_library.get(_family(profile), self.fix)


def _family(profile: AppProfile) -> str:
    names = " ".join(profile.libraries)
    return next((f for f, parts in _LIBRARIES.items() if any(p in names for p in parts)), "")


def _commits(profile: AppProfile) -> bool:
    return "OffsetCommit" in profile.apis


def _without_idempotence(anomaly: str, cause: str) -> Advice:
    return Advice(
        cases=("response-lost", "request-failed", "leader-deposed"), anomaly=anomaly, cause=cause,
        fix="Set enable.idempotence=true and acks=all.", source=_PRODUCER,
        by_library={"kafka-python": 'Pass enable_idempotence=True and acks="all".'},
        given=lambda profile: False in profile.idempotence,
    )  # fmt: skip


ADVICE = (
    Advice(
        cases=("leader-deposed", "group-coordinator-killed"), anomaly="app-missing",
        cause="The program does not wait until its records are replicated.",
        fix="Set acks=all.", by_library={"kafka-python": 'Pass acks="all".'}, source=_PRODUCER,
        given=lambda profile: bool({"0", "1"} & set(profile.acks)),
    ),
    Advice(
        cases=("kill-before-first-commit",), anomaly="app-missing",
        cause="Without a committed offset, the program skipped what was sent while it was down.",
        fix="Set auto.offset.reset=earliest.", source=_CONSUMER,
        by_library={"kafka-python": 'Pass auto_offset_reset="earliest".'},
    ),
    Advice(
        cases=_KILLS, anomaly="app-missing", given=_commits, source=_SEMANTICS,
        cause="An offset was committed before the output of its input was durable.",
        fix="Turn auto-commit off, and commit only after every write has succeeded.",
        by_library={
            "librdkafka": "Set enable.auto.commit=false, and commit only after every write has "
            "succeeded: for a producer, after its delivery reports.",
            "Java": "Wait for every write, such as the future of send(), before the listener "
            "returns or the consumer polls or commits.",
            "kafka-python": "Pass enable_auto_commit=False, and wait for every write, such as the "
            "future of send(), before commit().",
        },
    ),
    Advice(
        cases=("kill-with-backlog",), anomaly="app-missing", given=_commits, source=_SEMANTICS,
        cause="An offset was committed while earlier inputs were still in progress.",
        fix="Commit only up to the oldest input that no worker has finished.",
    ),
    Advice(
        cases=_KILLS, anomaly="app-missing", source=_SEMANTICS,
        given=lambda seen: not seen.isolation,
        cause="The program confirmed an input before Kafka had acknowledged its record.",
        fix="Wait for the delivery report before responding, or store the input in an outbox.",
    ),
    Advice(
        cases=_OUTAGES, anomaly="app-missing", source=_SEMANTICS,
        cause="The program stopped retrying a failed call, and continued past its input.",
        fix="Retry without a limit, stop without committing, or use a dead-letter topic.",
        by_library={
            "Java": "Retry without a limit, or use a dead-letter topic. Spring's "
            "DefaultErrorHandler skips a record after ten attempts unless it has another BackOff.",
        },
    ),
    Advice(
        cases=_OUTAGES, anomaly="app-stuck", source="docs/guides/services.md",
        cause="The program does not recover after a call has failed.",
        fix="Give each call a timeout, and reconnect or exit after an error.",
    ),
    Advice(
        cases=("writes-refused",), anomaly="app-missing", source=_SEMANTICS,
        cause="The program continued past writes that had failed.",
        fix="Check the result of every send, and retry or stop instead of committing.",
        by_library={
            "librdkafka": "Check the error in every delivery report, and retry or stop instead of "
            "committing. flush() does not report it.",
            "Java": "Check the future or callback of every send(), and retry without a limit or "
            "stop instead of committing. flush() does not report the error.",
        },
    ),
    Advice(
        cases=("sigterm", "instance-joins", "instance-leaves"), anomaly="app-missing",
        cause="An instance gave up partitions and committed inputs that it had not written.",
        fix="On shutdown and on revocation, finish and flush the inputs before their commit.",
        source=_SEMANTICS, given=_commits,
    ),
    _without_idempotence("app-duplicate", "The producer retried a batch that the broker had."),
    _without_idempotence("app-disorder", "A retried batch was appended after later ones."),
    Advice(
        cases=(*_KILLS, "kill-before-first-commit", "kill-with-backlog"), anomaly="app-duplicate",
        cause="The output and the input's offset are not stored atomically.", source=_SEMANTICS,
        fix="Send the offsets in the output's transaction or, in a database, use a unique key.",
        given=lambda profile: _commits(profile) and "TxnOffsetCommit" not in profile.apis,
    ),
    Advice(
        cases=("frozen",), anomaly="app-duplicate", source=_SEMANTICS,
        cause="The frozen instance and its successor both wrote the same inputs.",
        fix="Send the offsets in a transaction with the group's metadata or, in a database, use a "
        "unique key.",
    ),
    Advice(
        cases=("group-coordinator-killed", "txn-coordinator-killed", "leader-deposed"),
        anomaly="app-stuck", source="docs/results/findings.md, finding 12",
        cause="librdkafka's send_offsets_to_transaction can hang after a broker has died.",
        fix="It ignores its timeout, so let a watchdog restart the program.",
        given=lambda seen: _family(seen) == "librdkafka" and "TxnOffsetCommit" in seen.apis,
    ),
    Advice(
        cases=("duplicate-input",), anomaly="app-duplicate", source=_SEMANTICS,
        cause="The program does not recognise an input that it gets at a second offset.",
        fix="Deduplicate by an id in the record.",
    ),
    Advice(
        cases=("aborted-input",), anomaly="app-phantom", source=_CONSUMER,
        cause="The consumer reads aborted transactions.", fix="Set isolation.level=read_committed.",
        by_library={"kafka-python": 'Pass isolation_level="read_committed".'},
        given=lambda profile: "read_uncommitted" in profile.isolation,
    ),
    Advice(
        cases=("malformed-input",), anomaly="app-stuck", source=_SEMANTICS,
        cause="The program does not get past a record that it cannot parse.",
        fix="Catch the error, and skip the record or write it to a dead-letter topic.",
    ),
)  # fmt: skip


def advice_for(case: CaseResult, profile: AppProfile) -> Advice | None:
    fitting = (a for a in ADVICE if case["name"] in a.cases and a.anomaly in case["violations"])
    return next((advice for advice in fitting if advice.given(profile)), None)

"""The likely cause and the usual fix of a program's failure. A case has further advice."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace

from harness.core.app.frameworks import FRAMEWORKS, Framework, Remedy, framework_of
from harness.core.app.model import DUMP, ENDPOINT, FEED, AppSpec
from harness.core.app.queries import LIKE_ANOMALY, RESULT, UNREADABLE
from harness.core.app.traffic import AppProfile
from harness.core.clients.fixes import upgrade_advice_for_program

SEMANTICS = "Kafka's documentation, Message Delivery Semantics"
_LIBRARIES = {
    "librdkafka": ("rdkafka", "confluent-kafka"),
    "Java": ("apache-kafka-java",),
    "kafka-python": ("kafka-python", "aiokafka"),
    "KafkaJS": ("kafkajs",),
    "kafka-go": ("kafka-go",),
    "sarama": ("sarama",),
    "franz-go": ("kgo",),
}
"""Families with the same settings, and parts of the names that their clients report."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Symptom:
    """Some violations of one `anomaly` and `kind`, and what was seen of the program.

    Attributes:
        is_partial: another output has the missing inputs.
        is_calm: the same anomaly also happened without a fault.
        is_overwritten: the wrong rows were right again after further inputs.
        is_reset: the wrong rows have started from zero, or from an earlier value.
        has_hung: the program also stopped working in that case.
        is_uncommitted: in its hang, the program wrote outputs but committed no offset.
        has_left: in its hang, one instance was out of its group, and the others worked.
        own_stop: they were in progress when the run stopped an instance: "restart" or "heal".
        reads_from_start: the program processed inputs that were sent before it was started.
        follows_transactions: it is a stage whose input another stage writes in transactions.
    """

    anomaly: str
    spec: AppSpec
    profile: AppProfile
    kind: str = ""
    is_partial: bool = False
    is_calm: bool = False
    is_overwritten: bool = False
    is_reset: bool = False
    has_hung: bool = False
    is_uncommitted: bool = False
    has_left: bool = False
    own_stop: str = ""
    reads_from_start: bool = False
    follows_transactions: bool = False

    @property
    def library(self) -> str:
        names = " ".join(self.profile.libraries)
        return next((f for f, parts in _LIBRARIES.items() if any(p in names for p in parts)), "")

    @property
    def framework(self) -> str:
        return self.profile.framework or framework_of([self.spec.command or ""])

    @property
    def commits_inputs(self) -> bool:
        """The inputs of a feed have no offsets, even if the program consumes some topic."""
        return self.spec.input != FEED and "OffsetCommit" in self.profile.apis


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class Advice:
    """The likely `cause` of an `anomaly`, such as "app-missing", and the usual `fix`.

    Attributes:
        source: where the fix is documented.
        by_library: replaces the fix for "librdkafka", "Java", "kafka-python", "KafkaJS",
            "kafka-go", "sarama" or "franz-go".
        given: whether the advice fits a `Symptom`.
        remedy: which fix of a known framework replaces both.
        explains_rows: the kinds of wrong rows that it explains too, before any general cause.
    """

    anomaly: str
    cause: str
    fix: str
    source: str = ""
    by_library: Mapping[str, str] = field(default_factory=dict)
    given: Callable[[Symptom], bool] = lambda _: True
    remedy: Remedy | None = None
    explains_rows: tuple[str, ...] = ()


READ_COMMITTED = {
    "kafka-python": 'Pass isolation_level="read_committed".',
    "KafkaJS": "Leave readUncommitted off.",
    "kafka-go": "kafka-go returns aborted records even with ReadCommitted (its issue 1332): read "
    "such topics with franz-go, sarama or confluent-kafka-go.",
    "sarama": "Set Consumer.IsolationLevel to ReadCommitted.",
    "franz-go": "Pass kgo.FetchIsolationLevel(kgo.ReadCommitted()).",
}
"""The fix for a consumer that reads aborted transactions, by library."""

_GUIDE = "docs/guides/applications.md"
_CHECKLIST = "docs/reference/checklist.md"
_WHATEVER_THE_CASE = (
    Advice(
        anomaly="app-missing",
        given=lambda seen: seen.kind == "vanished",
        source=_GUIDE,
        cause="Rows that had been stored were removed, as when a table is created at each start.",
        fix="Keep the table across restarts. In Hibernate, ddl-auto must not be create.",
    ),
    Advice(
        anomaly="app-missing",
        given=lambda seen: seen.kind == "output-lost",
        source=_GUIDE,
        cause="Kafka lost outputs that a consumer had already read.",
        fix="This is not the program's fault. Check the brokers' settings and logs.",
    ),
    Advice(
        anomaly="app-missing",
        given=lambda seen: seen.is_calm,
        source=_GUIDE,
        cause="The program also loses inputs without any fault. It may filter or reject them.",
        fix="Read its log in the run folder. Give --app-record a record that it accepts, and name "
        "all of its outputs.",
    ),
    Advice(
        anomaly="app-duplicate",
        given=lambda seen: seen.is_calm,
        source=_GUIDE,
        cause="The program also repeats inputs without any fault.",
        fix="If it writes an id several times on purpose, use --guarantee at-least-once.",
    ),
    Advice(
        anomaly="app-missing",
        given=lambda seen: seen.own_stop == "heal",
        source=SEMANTICS,
        cause="An instance got SIGTERM, or its partitions moved back, before it had written inputs "
        "that it had already committed or confirmed.",
        fix="On shutdown and on revocation, finish and flush the inputs before their commit.",
    ),
    Advice(
        anomaly="app-missing",
        given=lambda seen: seen.own_stop == "restart",
        source=SEMANTICS,
        cause="The program had committed or confirmed inputs that it had not written when the run "
        "restarted it.",
        fix="Commit or confirm an input only after all of its writes have succeeded.",
    ),
    Advice(
        anomaly="app-stuck",
        given=lambda seen: seen.has_left,
        source=_CHECKLIST,
        cause="An instance left its group and never joined again. The others took over its "
        "partitions, which hides the hang until the last one stops too.",
        fix="Look at the saved stacks. Exit when the consumer has stopped or a call does not "
        "return in time, and upgrade the library.",
    ),
    Advice(
        anomaly="app-stuck",
        given=lambda seen: seen.is_uncommitted,
        source=_CHECKLIST,
        cause="The program kept working, but no longer committed. A restart repeats all of that "
        "work.",
        fix="Check the result of each commit, and exit if they keep failing. If the library has "
        "lost its coordinator, upgrade it.",
    ),
    Advice(
        anomaly=RESULT,
        source=SEMANTICS,
        remedy="outputs",
        given=lambda seen: seen.is_overwritten and seen.kind != UNREADABLE,
        cause="The latest output of these rows was lost, or replaced by an older one. Their next "
        "input made them right again, so the program's state was intact.",
        fix="Save the state and the offsets only after every write has succeeded, and let no "
        "instance write once it has lost its partitions.",
    ),
    Advice(
        anomaly=RESULT,
        source=SEMANTICS,
        remedy="state",
        given=lambda seen: seen.is_reset,
        cause="These rows started again from zero, or from an earlier value. The program lost its "
        "state, but not its input offsets.",
        fix="Keep the state in a durable store, save it together with the offsets, and restore "
        "both whenever a partition is assigned.",
    ),
    Advice(
        anomaly=RESULT,
        source=SEMANTICS,
        remedy="repeats",
        given=lambda seen: seen.kind == "too-high",
        cause="These rows stayed too high. The program processed inputs again that its state "
        "already included.",
        fix="Store the offsets in the same transaction or checkpoint as the state, and resume from "
        "them.",
    ),
)
_OTHERWISE = (
    Advice(
        anomaly=RESULT,
        source=SEMANTICS,
        remedy="outputs",
        given=lambda seen: seen.kind == "too-low",
        cause="These rows stayed too low, but did not start again from zero. The program moved "
        "past inputs that its saved state did not include.",
        fix="Commit an offset only after the state that includes its input is durable.",
    ),
    Advice(
        anomaly=RESULT,
        source="docs/reference/queries.md",
        given=lambda seen: seen.kind == UNREADABLE,
        cause="The program wrote a record that is incomplete, or has other types than usual.",
        fix="Write each record in one piece, and send errors to a topic of their own.",
    ),
    Advice(
        anomaly=RESULT,
        source=SEMANTICS,
        remedy="repeats",
        cause="The program processed inputs again or skipped them, and so wrote another result.",
        fix="Let the result depend only on the inputs, and write it in one transaction with their "
        "offsets.",
    ),
    Advice(
        anomaly="app-missing",
        given=lambda seen: seen.is_partial,
        source=SEMANTICS,
        cause="The program wrote one output, and never wrote the other.",
        fix="Commit only after both writes have succeeded, and repeat both if an input comes "
        "again. Or publish from an outbox table.",
    ),
    Advice(
        anomaly="app-missing",
        source=SEMANTICS,
        remedy="outputs",
        cause="The program treated inputs as done before their outputs were durable.",
        fix="Mark, commit or confirm an input only after all of its writes have succeeded.",
    ),
    Advice(
        anomaly="app-stuck",
        source=_GUIDE,
        cause="The program does not continue after the fault.",
        fix="Give each call a timeout, and retry or exit after an error. If a liveness probe "
        "would restart it, use --app-liveness.",
    ),
    Advice(
        anomaly="app-crash",
        source=_CHECKLIST,
        cause="The program or one of its libraries has a defect, such as a nil pointer.",
        fix="Read the stack in the instance's log. If it ends in a library, upgrade that library.",
    ),
    Advice(
        anomaly="app-duplicate",
        source=SEMANTICS,
        by_library=READ_COMMITTED,
        given=lambda seen: (
            seen.follows_transactions and "read_uncommitted" in seen.profile.isolation
        ),
        cause="The stage reads the aborted transactions of the stage before it.",
        fix="Set isolation.level=read_committed.",
    ),
    Advice(
        anomaly="app-duplicate",
        source=SEMANTICS,
        remedy="repeats",
        cause="The program processed inputs again, and its writes are not idempotent.",
        fix="Write the output and the offset in one transaction, or deduplicate by an id.",
    ),
    Advice(
        anomaly="app-disorder",
        source=_GUIDE,
        given=lambda seen: DUMP in seen.spec.outputs,
        cause="Inputs of one key were processed concurrently, or the dump has another order.",
        fix="Let one worker finish each input of a key before it takes the next. The dump must "
        "print its records in the order in which they were written, which in SQL needs ORDER BY.",
    ),
    Advice(
        anomaly="app-disorder",
        source=_GUIDE,
        cause="Inputs of one key were processed or retried concurrently.",
        fix="Let one worker finish each input of a key before it takes the next.",
    ),
    Advice(
        anomaly="app-phantom",
        source=_GUIDE,
        cause="The program passed on inputs that were never committed.",
        fix="Read with isolation.level=read_committed.",
        by_library=READ_COMMITTED,
    ),
)


def advice_lines(symptom: Symptom, of_case: Iterable[Advice] = ()) -> list[str]:
    """Return the first advice that fits, for display. A case's own comes before general advice."""
    if symptom.anomaly == RESULT and symptom.has_hung and symptom.is_overwritten:
        return ["likely cause: These rows waited for the program, and were right after its hang."]
    of_case = list(of_case)
    kind = symptom.kind if symptom.anomaly == RESULT and not symptom.is_reset else None
    first = [replace(each, anomaly=RESULT) for each in of_case if kind in each.explains_rows]
    if symptom.anomaly == RESULT and symptom.kind in LIKE_ANOMALY:
        symptom = replace(symptom, anomaly=LIKE_ANOMALY[symptom.kind], kind="")
    if (symptom.anomaly, symptom.kind) == (RESULT, "too-low"):
        # Such rows lack inputs, for the same reasons as an output of ids would.
        of_case = [
            replace(each, anomaly=RESULT) if each.anomaly == "app-missing" else each
            for each in of_case
        ]
    for advice in (*first, *_WHATEVER_THE_CASE, *of_case, *_OTHERWISE):
        if advice.anomaly == symptom.anomaly and advice.given(symptom):
            fix, source = advice.by_library.get(symptom.library, advice.fix), advice.source
            framework = FRAMEWORKS.get(symptom.framework)
            if framework and advice.remedy and _may_help(framework, advice.remedy, symptom):
                fix, source = framework.fixes[advice.remedy], symptom.framework
            source = f" ({source})" if source else ""
            upgrades = upgrade_advice_for_program(symptom.anomaly, symptom.profile.libraries)
            return [f"likely cause: {advice.cause}", f"usual fix: {fix}{source}", *upgrades]
    return []


def _may_help(framework: Framework, remedy: Remedy, symptom: Symptom) -> bool:
    """Kafka's transactions help only a program that lacks them, and only with its topics."""
    is_outside = not {DUMP, ENDPOINT}.isdisjoint(symptom.spec.outputs)
    is_used = "TxnOffsetCommit" in symptom.profile.apis
    return remedy not in framework.by_transactions or not (is_outside or is_used)

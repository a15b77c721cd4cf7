"""The cases in which the program, its requests or the brokers are hit."""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from random import Random
from typing import Any, cast

from faults.app_bad_input import AppBadInput
from faults.app_input_expiry import AppInputExpiry
from faults.app_input_idle import AppInputIdle
from faults.app_kill import AppKill
from faults.app_pause import AppPause
from faults.app_scale import AppScale
from faults.app_stop import AppStop
from faults.app_write_error import AppWriteError
from faults.broker_kill import BrokerKill
from faults.broker_stop import BrokerStop
from faults.cases.imitations import with_imitation
from faults.cases.outages import OUTAGE_S, usual_outage_s
from faults.operations.burst import Burst
from faults.partition import Partition
from faults.scheduling.targets import CoordinatorOf, TransactionCoordinatorOf
from harness.core.app.advice import READ_COMMITTED, SEMANTICS, Advice
from harness.core.app.case import CASES, Attempt, Case
from harness.core.app.model import FEED, Application, AppSpec
from harness.core.app.needs import Facts, Need
from harness.core.app.traffic import AppProfile, Traffic
from harness.core.cluster import Broker, Cluster
from harness.core.fault import Fault, Target

_PRODUCER = "Kafka's documentation, Producer Configs"
_CONSUMER = "Kafka's documentation, Consumer Configs"
_TAKEOVER_MARGIN_S = 25.0
"""Brokers look for expired transactions every 10 s, and the group must then rebalance."""
_HIDDEN_TAKEOVER_S = 7.0


def _without_topic(spec: AppSpec, _: AppProfile) -> str:
    return "the program reads no input topic" if spec.input == FEED else ""


def _without_group(_: AppSpec, profile: AppProfile) -> str:
    return "" if profile.groups else "the program has no group"


def _without_offsets(spec: AppSpec, profile: AppProfile) -> str:
    return _without_topic(spec, profile) or _without_group(spec, profile)


def _without_commits(spec: AppSpec, profile: AppProfile) -> str:
    commits = {"OffsetCommit", "TxnOffsetCommit"} & set(profile.apis)
    return _without_offsets(spec, profile) or ("" if commits else "the program commits no offsets")


def _without_rebalances(spec: AppSpec, profile: AppProfile) -> str:
    if spec.instances == 1:
        return "the program has one instance"
    return "" if profile.is_member else "the program joins no group"


def _without_output_topic(spec: AppSpec, profile: AppProfile) -> str:
    may_write = spec.output_topics and "Produce" in profile.apis
    return "" if may_write else "the program writes to no output topic"


def without_responses(_: AppSpec, profile: AppProfile) -> str:
    return "with acks=0 the program gets no response" if profile.acks == ("0",) else ""


def _permits_repeats(spec: AppSpec, profile: AppProfile) -> str:
    is_permitted = spec.guarantee == "at-least-once"
    return "at-least-once permits repeats" if is_permitted else _without_topic(spec, profile)


def _chosen(targets: Iterable[Target], cluster: Cluster) -> list[Broker]:
    return [broker for each in targets for broker in each.choose(cluster, Random(0))]  # noqa: S311 (they draw nothing)


def _group_coordinators(app: Application, cluster: Cluster) -> list[Broker]:
    return _chosen(map(CoordinatorOf, reversed(app.traffic().profile.groups)), cluster)


def _transaction_coordinators(app: Application, cluster: Cluster) -> list[Broker]:
    newest_first = reversed(app.traffic().profile.transactional_ids)
    return _chosen(map(TransactionCoordinatorOf, newest_first), cluster)


def _output_leaders(app: Application, cluster: Cluster, witness: Broker) -> set[Broker]:
    """Return the leaders according to one broker. One that is cut off still names itself."""
    places = ((t, n) for t in app.spec.output_topics for n in range(app.spec.partitions))
    return {leader for place in places if (leader := cluster.leader_known_by(witness, *place))}


def _leaders_to_depose(app: Application, cluster: Cluster) -> list[Broker]:
    """A program whose commits hang stops writing, so its coordinators come last."""
    coordinators, controller = _group_coordinators(app, cluster), cluster.controller()
    writes = app.traffic().writes
    return sorted(
        _output_leaders(app, cluster, cluster.brokers[0]),
        key=lambda b: (not writes.get(b.node_id), b in coordinators, b == controller, b.node_id),
    )


def _is_deposed(attempt: Attempt) -> bool:
    witness = next(broker for broker in attempt.cluster.brokers if broker not in attempt.victims)
    leaders = _output_leaders(attempt.app, attempt.cluster, witness)
    return bool(leaders) and leaders.isdisjoint(attempt.victims)


def _has_written(attempt: Attempt, since: Traffic | None = None) -> bool:
    """Return whether the program has written to the victim, by default since the injection."""
    node, earlier = attempt.victims[0].node_id, since or attempt.injected
    return attempt.app.traffic().writes.get(node, 0) > earlier.writes.get(node, 0)


def _seen_of_leader(attempt: Attempt) -> Facts:
    profile = attempt.app.traffic().profile
    # With acks=all, the first request after the cut may be the last one.
    has_written = _has_written(attempt, attempt.before if profile.acks == ("all",) else None)
    return {"is_deposed": _is_deposed(attempt), "has_written": has_written}


def _has_rebalanced(attempt: Attempt) -> bool:
    """Return whether the groups have settled with other members."""
    now = attempt.app.membership()
    return now.is_stable and now.members.keys() != attempt.members.members.keys()


def _new_members(attempt: Attempt) -> int:
    now = attempt.app.membership()
    is_known = now.is_stable and attempt.members.is_stable
    return len(now.members.keys() - attempt.members.members.keys()) if is_known else 0


def _leave(fault: Fault, app: Application, _: int) -> Fault:
    """`app_scale` waits for outputs, which an open transaction of the old instance would hide."""
    profile = app.traffic().profile
    return AppStop() if profile.transactional_ids and "SyncGroup" in profile.apis else fault


def _moments(_: Fault, app: Application) -> Mapping[str, Fault]:
    """Only one freeze waits for the session timeout."""
    at_write = {"at a write": AppPause(at="write", evicts=True)} if app.traffic().members else {}
    return {"after a read": AppPause(at="read"), **at_write}


def _freeze(fault: Fault, app: Application, attempt: int) -> Fault:
    profile, frozen = app.traffic().profile, cast("AppPause", fault)
    # Its open transaction hides the outputs of its successor.
    is_hidden = frozen.evicts and profile.transactional_ids
    takeover_s = _HIDDEN_TAKEOVER_S if is_hidden else profile.takeover_s + _TAKEOVER_MARGIN_S
    # After the first freeze, the other instance has all partitions.
    instance = (attempt + frozen.evicts) % app.spec.instances
    return replace(frozen, instance=instance, takeover_s=takeover_s)


def _seen_of_takeover(attempt: Attempt) -> Facts:
    return {
        "has_feed": attempt.app.spec.input == FEED,
        "is_shared": "ShareFetch" in attempt.before.requests,
        "has_rebalanced": bool(attempt.details.get("evicted")) and _has_rebalanced(attempt),
    }


_WEAK_ACKS = Advice(
    anomaly="app-missing",
    given=lambda seen: bool({"0", "1"} & set(seen.profile.acks)),
    cause="The program does not wait until its records are replicated.",
    fix="Set acks=all.",
    source=_PRODUCER,
    by_library={
        "kafka-python": 'Pass acks="all".',
        "KafkaJS": "Pass acks: -1 to send().",
        "kafka-go": "Set the Writer's RequiredAcks to RequireAll.",
        "sarama": "Set Producer.RequiredAcks to WaitForAll.",
        "franz-go": "Pass kgo.RequiredAcks(kgo.AllISRAcks()).",
    },
)
_EARLY_COMMIT = Advice(
    anomaly="app-missing",
    given=lambda seen: seen.commits_inputs and not seen.is_partial,
    cause="An offset was committed before the output of its input was durable.",
    source=SEMANTICS,
    remedy="outputs",
    fix="Turn auto-commit off, and commit only after every write has succeeded.",
    by_library={
        "librdkafka": "Set enable.auto.commit=false, and commit only after every write has "
        "succeeded: for a producer, after its delivery reports.",
        "Java": "Wait for every write, such as the future of send(), before the listener "
        "returns or the consumer polls or commits.",
        "kafka-python": "Pass enable_auto_commit=False, and wait for every write, such as the "
        "future of send(), before commit().",
        "KafkaJS": "Await every write before eachMessage or eachBatch returns.",
        "kafka-go": "Use FetchMessage in place of ReadMessage, and call CommitMessages only after "
        "every write has succeeded.",
        "sarama": "Call MarkMessage only after every write has succeeded: for an AsyncProducer, "
        "after the message has come from Successes().",
        "franz-go": "Pass kgo.AutoCommitMarks(), and call MarkCommitRecords only after every write "
        "has succeeded.",
    },
)
_EARLY_RESPONSE = Advice(
    anomaly="app-missing",
    given=lambda seen: seen.spec.input == FEED,
    source=SEMANTICS,
    cause="The program confirmed an input before Kafka had acknowledged its record.",
    fix="Wait for the delivery report before responding, or store the input in an outbox.",
)
_STARTS_AT_END = Advice(
    anomaly="app-missing",
    source=_CONSUMER,
    remedy="start",
    # An average can become too high.
    explains_rows=("too-low", "too-high", "different", "unexpected"),
    given=lambda seen: not (seen.reads_from_start or seen.is_partial),
    cause="Without a committed offset, the program skipped what was sent while it was down.",
    fix="Set auto.offset.reset=earliest.",
    by_library={
        "kafka-python": 'Pass auto_offset_reset="earliest".',
        "KafkaJS": "Pass fromBeginning: true to subscribe().",
        "kafka-go": "Set the Reader's StartOffset to FirstOffset.",
        "sarama": "Set Consumer.Offsets.Initial to OffsetOldest.",
        "franz-go": "Pass kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()).",
    },
)
NOT_ATOMIC = Advice(
    anomaly="app-duplicate",
    source=SEMANTICS,
    remedy="repeats",
    given=lambda seen: seen.commits_inputs and "TxnOffsetCommit" not in seen.profile.apis,
    cause="The output and the input's offset are not stored atomically.",
    fix="Send the offsets in the output's transaction or, in a database, use a unique key.",
)
_NO_FLUSH = Advice(
    anomaly="app-missing",
    given=lambda seen: seen.commits_inputs,
    source=SEMANTICS,
    cause="An instance gave up partitions and committed inputs that it had not written.",
    fix="On shutdown and on revocation, finish and flush the inputs before their commit.",
)
_HANGING_CALL = Advice(
    anomaly="app-stuck",
    source="docs/results/findings.md, finding 12",
    given=lambda seen: seen.library == "librdkafka" and "TxnOffsetCommit" in seen.profile.apis,
    cause="librdkafka's send_offsets_to_transaction can hang after a broker has died.",
    fix="It ignores its timeout, so let a watchdog restart the program.",
)
NO_IDEMPOTENCE = tuple(
    Advice(
        anomaly=anomaly,
        cause=cause,
        given=lambda seen: False in seen.profile.idempotence,
        fix="Set enable.idempotence=true and acks=all.",
        source=_PRODUCER,
        by_library={
            "kafka-python": 'Pass enable_idempotence=True and acks="all".',
            "KafkaJS": "Pass idempotent: true and maxInFlightRequests: 1 to producer().",
            "kafka-go": "It has no idempotent producer, so let the readers deduplicate by an id.",
            "sarama": "Set Producer.Idempotent, with Producer.RequiredAcks = WaitForAll and "
            "Net.MaxOpenRequests = 1.",
            "franz-go": "Leave out kgo.DisableIdempotentWrite().",
        },
    )
    for anomaly, cause in (
        ("app-duplicate", "The producer retried a batch that the broker had."),
        ("app-disorder", "A retried batch was appended after later ones."),
    )
)


def _kills(name: str, api: Any) -> tuple[Case, Case]:  # noqa: ANN401 (a value of AppKill.before)
    killed = "the program was killed just"
    before = Case(
        name=f"kill-before-{name}",
        what=f"{killed} before {api}",
        fault=AppKill(before=api),
        family="kill",
        api=api,
        advice=(_EARLY_COMMIT, _EARLY_RESPONSE, NOT_ATOMIC),
    )
    after = replace(
        before, name=f"kill-after-{name}", what=f"{killed} after {api}", fault=AppKill(api)
    )
    if api == "Produce":
        return replace(before, need="commit-while-held", length=2), replace(
            after, inapplicable=without_responses
        )
    need: Need | None = "commit" if api == "OffsetCommit" else None
    return replace(before, need=need), replace(after, need=need)


_IN_ORDER = (
    Case(
        name="kill-before-first-commit",
        what="the program was killed before its first commit",
        fault=AppKill(after="nothing", every_instance=True),
        hold_s=1,
        family="start",
        inapplicable=_without_offsets,
        is_first=True,
        advice=(
            _STARTS_AT_END,
            Advice(
                anomaly="app-missing",
                source=SEMANTICS,
                cause="The program drops writes while it starts, or does not finish an input that "
                "it had begun before the kill.",
                fix="Take no input until every output is connected, and repeat all writes of an "
                "input that comes again.",
            ),
            NOT_ATOMIC,
        ),
    ),
    *_kills("produce", "Produce"),
    Case(
        name="leader-deposed",
        fault=Partition(),
        family="partition",
        length=2,
        what="a leader of the output was cut from its followers, and then deposed",
        inapplicable=_without_output_topic,
        candidates=_leaders_to_depose,
        until=_is_deposed,
        has_hit=_has_written,
        need="new-leader",
        observe=_seen_of_leader,
        advice=(_WEAK_ACKS, *NO_IDEMPOTENCE, _HANGING_CALL),
    ),
    *_kills("commit", "OffsetCommit"),
    *_kills("txn-commit", "TxnOffsetCommit"),
    *_kills("end-txn", "EndTxn"),
    Case(
        name="kill-with-backlog",
        what="the program was killed with a backlog",
        fault=AppKill(backlog_s=2.0),
        family="kill",
        advice=(
            Advice(
                anomaly="app-missing",
                given=_EARLY_COMMIT.given,
                source=SEMANTICS,
                cause="An offset was committed while earlier inputs were still in progress.",
                fix="Commit only up to the oldest input that no worker has finished.",
            ),
            _EARLY_RESPONSE,
            NOT_ATOMIC,
        ),
    ),
    Case(
        name="writes-refused",
        what="writes were refused with an error that clients do not retry",
        fault=AppWriteError("fatal"),
        hold_s=5,
        family="write error",
        api="Produce",
        inapplicable=without_responses,
        need="no-replay",
        advice=(
            Advice(
                anomaly="app-missing",
                source=SEMANTICS,
                cause="The program continued past writes that had failed.",
                fix="Check the result of every send, and retry or stop instead of committing.",
                by_library={
                    "librdkafka": "Check the error in every delivery report, and retry or stop "
                    "instead of committing. flush() does not report it.",
                    "Java": "Check the future or callback of every send(), and retry without a "
                    "limit or stop instead of committing. flush() does not report the error.",
                },
            ),
            Advice(
                anomaly="app-stuck",
                source="docs/reference/checklist.md",
                cause="After a failed write, the program neither retries nor exits.",
                fix="Retry the write, or exit so that a supervisor restarts the process. If a "
                "liveness probe would restart it, use --app-liveness.",
            ),
        ),
    ),
    Case(
        name="response-lost",
        what="responses to Produce requests were lost",
        fault=AppWriteError("lost"),
        hold_s=1,
        family="write error",
        api="Produce",
        inapplicable=without_responses,
        # The program may read the copies, from a topic that repartitions its records.
        advice=(replace(NO_IDEMPOTENCE[0], explains_rows=("too-high",)), NO_IDEMPOTENCE[1]),
    ),
    Case(
        name="request-failed",
        what="Produce requests failed while the next ones succeeded",
        fault=AppWriteError("retriable"),
        hold_s=3,
        family="write error",
        api="Produce",
        inapplicable=without_responses,
        advice=NO_IDEMPOTENCE,
    ),
    Case(
        name="sigterm",
        what="an instance got SIGTERM",
        fault=AppStop(),
        family="stop",
        needs_members=True,
        progress_check="if-reassigned",
        advice=(_NO_FLUSH,),
    ),
    Case(
        name="instance-joins",
        what="an instance joined the group",
        fault=AppScale("join"),
        hold_s=1,
        family="scale",
        inapplicable=_without_rebalances,
        needs_members=True,
        until=lambda attempt: _new_members(attempt) > 0,
        need="new-member",
        advice=(_NO_FLUSH,),
        observe=lambda attempt: {"new_members": _new_members(attempt)},
        progress_check="always",
    ),
    Case(
        name="instance-leaves",
        what="an instance left the group",
        fault=AppScale("leave"),
        hold_s=1,
        family="scale",
        inapplicable=_without_rebalances,
        adapt=_leave,
        # `instance-joins` ends with an instance that leaves.
        is_on_request=True,
        needs_members=True,
        progress_check="if-reassigned",
        advice=(_NO_FLUSH,),
    ),
    Case(
        name="group-coordinator-killed",
        what="the group's coordinator was killed",
        fault=BrokerKill(),
        hold_s=1,
        family="broker kill",
        inapplicable=_without_group,
        candidates=_group_coordinators,
        advice=(_WEAK_ACKS, _HANGING_CALL),
    ),
    Case(
        name="txn-coordinator-killed",
        what="a transaction's coordinator was killed",
        fault=BrokerKill(),
        hold_s=1,
        family="broker kill",
        api="EndTxn",
        candidates=_transaction_coordinators,
        advice=(_HANGING_CALL,),
    ),
    Case(
        name="rolling-restart",
        what="the brokers were restarted cleanly, one after another",
        fault=BrokerStop(),
        is_rolling=True,
        hold_s=0.2,
        family="broker kill",
        length=5,
        advice=(
            _WEAK_ACKS,
            *NO_IDEMPOTENCE,
            _HANGING_CALL,
            Advice(
                anomaly="app-stuck",
                source="Kafka's documentation, Graceful shutdown",
                cause="The program or its library did not follow a leader or coordinator to "
                "another broker.",
                fix="Upgrade the library. Until then, exit when a call does not return in time.",
            ),
        ),
    ),
    Case(
        name="burst",
        what="leaders and coordinators moved, and connections failed, for 10 s",
        fault=Burst(),
        hold_s=10,
        family="burst",
        candidates=lambda _, cluster: [*cluster.brokers],
        length=3,
        advice=(
            _WEAK_ACKS,
            *NO_IDEMPOTENCE,
            NOT_ATOMIC,
            _HANGING_CALL,
            Advice(
                anomaly="app-stuck",
                source="docs/reference/faults.md",
                cause="The program or its library did not survive failovers in quick succession.",
                fix="Upgrade the library, and look at the saved stacks. Until then, exit when no "
                "record has been processed for some time.",
            ),
        ),
    ),
    Case(
        name="frozen",
        what="an instance was frozen until its partitions had moved",
        fault=AppPause(),
        family="freeze",
        inapplicable=_without_rebalances,
        adapt=_freeze,
        by_service=_moments,
        need="takeover",
        observe=_seen_of_takeover,
        needs_members=True,
        waits_for_timeout=True,
        length=2,
        advice=(
            Advice(
                anomaly="app-duplicate",
                source=SEMANTICS,
                cause="The frozen instance and its successor both wrote the same inputs.",
                fix="Send the offsets in a transaction with the group's metadata or, in a "
                "database, use a unique key.",
            ),
        ),
    ),
    Case(
        name="duplicate-input",
        what="inputs were sent twice",
        fault=AppBadInput("duplicate"),
        family="bad input",
        inapplicable=_permits_repeats,
        is_on_request=True,
        advice=(
            Advice(
                anomaly="app-duplicate",
                source=SEMANTICS,
                cause="The program does not recognise an input that it gets at a second offset.",
                fix="Deduplicate by an id in the record.",
            ),
        ),
    ),
    Case(
        name="aborted-input",
        what="inputs were part of an aborted transaction",
        fault=AppBadInput("aborted"),
        family="bad input",
        inapplicable=_without_topic,
        is_on_request=True,
        advice=(
            Advice(
                anomaly="app-phantom",
                source=_CONSUMER,
                given=lambda seen: "read_uncommitted" in seen.profile.isolation,
                cause="The consumer reads aborted transactions.",
                fix="Set isolation.level=read_committed.",
                by_library=READ_COMMITTED,
            ),
        ),
    ),
    Case(
        name="malformed-input",
        what="inputs were malformed",
        fault=AppBadInput("malformed"),
        family="bad input",
        inapplicable=_without_topic,
        is_on_request=True,
        advice=(
            Advice(
                anomaly="app-stuck",
                source=SEMANTICS,
                cause="The program does not get past a record that it cannot parse.",
                fix="Catch the error, and skip the record or write it to a dead-letter topic.",
            ),
        ),
    ),
    Case(
        name="idle-input",
        what="the input was idle and then resumed",
        fault=AppInputIdle(),
        hold_s=OUTAGE_S,
        outage_s=usual_outage_s,
        family="idle",
        is_on_request=True,
        advice=tuple(
            Advice(
                anomaly=anomaly,
                source=_CONSUMER,
                cause="A connection, a session or a transaction of the program ends while it is "
                "idle.",
                fix="Keep polling while idle, begin a transaction only for records, and reconnect "
                "after an error.",
            )
            for anomaly in ("app-stuck", "app-missing")
        ),
    ),
    Case(
        name="idle-after-marker",
        what="the input was idle after a transaction marker",
        fault=AppInputIdle(marker=True),
        hold_s=10.0,
        family="idle",
        inapplicable=_without_topic,
        is_on_request=True,
        advice=tuple(
            Advice(
                anomaly=anomaly,
                source="KafkaConsumer's Javadoc, Reading Transactional Messages",
                cause="The program or its library expects a record at every offset, but a marker "
                "has an offset too.",
                fix="Allow gaps between offsets, and compare the position with the end offset.",
            )
            for anomaly in ("app-stuck", "app-missing", "app-duplicate")
        ),
    ),
    Case(
        name="input-expires",
        what="inputs expired while the program was down",
        fault=AppInputExpiry(),
        family="expiry",
        inapplicable=_without_commits,
        is_on_request=True,
        advice=(
            replace(
                _STARTS_AT_END,
                given=lambda _: True,
                cause="When its offset had expired, the program also skipped the inputs that were "
                "still there.",
            ),
        ),
    ),
)
"""The cases that show the most common losses come first."""

for _position, _case in enumerate(_IN_ORDER):
    CASES.register(_case.name)(with_imitation(replace(_case, position=_position)))

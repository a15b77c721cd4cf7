"""The checklist for a user's program.

docs/reference/checklist.md has the bug that each case shows.
"""

from collections.abc import Iterable
from random import Random
from typing import Any

from faults.app_bad_input import AppBadInput
from faults.app_kill import AppKill
from faults.app_pause import AppPause
from faults.app_scale import AppScale
from faults.app_stop import AppStop
from faults.app_write_error import AppWriteError
from faults.broker_kill import BrokerKill
from faults.partition import Partition
from faults.scheduling.dependency_cases import DEPENDENCY_CASES, ENDPOINT_CASES
from faults.scheduling.targets import CoordinatorOf, TheApp, TransactionCoordinatorOf
from harness.core.app import FEED, Application, AppSpec
from harness.core.app_case import Attempt, Case
from harness.core.app_traffic import AppProfile
from harness.core.cluster import Broker, Cluster
from harness.core.fault import Fault, Target
from harness.core.scenario import Step

_KILL_ALL = AppKill(after="nothing", every_instance=True)
_TAKEOVER_MARGIN_S = 25.0
"""Brokers look for expired transactions every 10 s, and the group must then rebalance."""
_FASTEST_TAKEOVER_S = 3.0
"""A session timeout is at least 6 s, and heartbeats come every 3 s by default."""


def _without_topic(spec: AppSpec, _: AppProfile) -> str:
    return "the program reads no input topic" if spec.input == FEED else ""


def _without_group(_: AppSpec, profile: AppProfile) -> str:
    return "" if profile.groups else "the program has no group"


def _without_offsets(spec: AppSpec, profile: AppProfile) -> str:
    return _without_topic(spec, profile) or _without_group(spec, profile)


def _without_rebalances(spec: AppSpec, profile: AppProfile) -> str:
    if spec.instances == 1:
        return "the program has one instance"
    return "" if profile.is_member else "the program joins no group"


def _without_output_topic(spec: AppSpec, profile: AppProfile) -> str:
    may_write = spec.output_topics and (profile.unseen or "Produce" in profile.apis)
    return "" if may_write else "the program writes to no output topic"


def _without_responses(_: AppSpec, profile: AppProfile) -> str:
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


def _missed_leader(attempt: Attempt) -> str:
    if not _is_deposed(attempt):
        return "no other broker took over as leader"
    now, node = attempt.app.traffic(), attempt.victims[0].node_id
    # With acks=all, the first request after the cut may be the last one.
    earlier = attempt.before if now.profile.acks == ("all",) else attempt.injected
    has_written = now.writes.get(node, 0) > earlier.writes.get(node, 0)
    return "" if has_written or now.profile.unseen else "the program sent nothing to that leader"


def _has_rebalanced(attempt: Attempt) -> bool:
    """Only the classic protocol shows a rebalance in a request of its own."""
    before = attempt.before.requests.get("SyncGroup")
    return not before or attempt.app.traffic().requests.get("SyncGroup", 0) > before


def _leave(fault: Fault, app: Application, _: int) -> Fault:
    """`app_scale` waits for outputs, which an open transaction of the old instance would hide."""
    profile = app.traffic().profile
    return AppStop() if profile.transactional_ids and "SyncGroup" in profile.apis else fault


def _freeze(_: Fault, app: Application, attempt: int) -> Fault:
    takeover_s = app.traffic().profile.takeover_s + _TAKEOVER_MARGIN_S
    return AppPause(instance=attempt % app.spec.instances, takeover_s=takeover_s)


def _missed_takeover(attempt: Attempt) -> str:
    if attempt.app.spec.input == FEED:
        return ""
    if not attempt.details.get("taken_over"):
        return "no other instance took over its partitions"
    is_shared = "ShareFetch" in attempt.before.requests
    had_partitions = is_shared or attempt.injection_s > _FASTEST_TAKEOVER_S
    return "" if had_partitions else "the frozen instance had no partitions"


def _step(name: str, what: str, fault: Fault, hold_s: float = 0.5, **more: Any) -> Step:  # noqa: ANN401 (the fields of Case)
    case = Case(name=name, what=what, **more)
    return Step(at_s=0, fault=fault, target=TheApp(), hold_s=hold_s, case=case)


def _kills(name: str, api: Any) -> tuple[Step, Step]:  # noqa: ANN401 (a value of AppKill.before)
    killed = "the program was killed just"
    before = _step(f"kill-before-{name}", f"{killed} before {api}", AppKill(before=api), api=api)
    more: dict[str, Any] = {"inapplicable": _without_responses} if api == "Produce" else {}
    after = _step(f"kill-after-{name}", f"{killed} after {api}", AppKill(api), api=api, **more)
    return before, after


_STEPS = (
    _step(
        "kill-before-first-commit", "the program was killed before its first commit", _KILL_ALL, 1,
        inapplicable=_without_offsets, is_first=True,
    ),
    *_kills("produce", "Produce"),
    _step(
        "leader-deposed", "a leader of the output was cut from its followers, and then deposed",
        Partition(), inapplicable=_without_output_topic, candidates=_leaders_to_depose,
        until=_is_deposed, missed=_missed_leader,
    ),
    *_kills("commit", "OffsetCommit"),
    *_kills("txn-commit", "TxnOffsetCommit"),
    *_kills("end-txn", "EndTxn"),
    _step("kill-with-backlog", "the program was killed with a backlog", AppKill(backlog_s=2.0)),
    _step(
        "writes-refused", "writes were refused with an error that clients do not retry",
        AppWriteError("fatal"), 5, api="Produce", inapplicable=_without_responses, remedy=_KILL_ALL,
    ),
    _step(
        "response-lost", "responses to Produce requests were lost", AppWriteError("lost"), 1,
        api="Produce", inapplicable=_without_responses,
    ),
    _step(
        "request-failed", "Produce requests failed while the next ones succeeded",
        AppWriteError("retriable"), 3, api="Produce", inapplicable=_without_responses,
    ),
    _step("sigterm", "an instance got SIGTERM", AppStop(), needs_members=True),
    _step(
        "instance-joins", "an instance joined the group", AppScale("join"), 2,
        inapplicable=_without_rebalances, needs_members=True, until=_has_rebalanced,
        missed=lambda attempt: "" if _has_rebalanced(attempt) else "the group did not rebalance",
    ),
    _step(
        "instance-leaves", "an instance left the group", AppScale("leave"), 2,
        inapplicable=_without_rebalances, adapt=_leave, until=_has_rebalanced,
    ),
    _step(
        "group-coordinator-killed", "the group's coordinator was killed", BrokerKill(), 3,
        inapplicable=_without_group, candidates=_group_coordinators,
    ),
    _step(
        "txn-coordinator-killed", "a transaction's coordinator was killed", BrokerKill(), 3,
        api="EndTxn", candidates=_transaction_coordinators,
    ),
    _step(
        "frozen", "an instance was frozen until its partitions had moved", AppPause(),
        inapplicable=_without_rebalances, adapt=_freeze, missed=_missed_takeover,
        needs_members=True, waits_for_timeout=True,
    ),
    _step(
        "duplicate-input", "inputs were sent twice", AppBadInput("duplicate"),
        inapplicable=_permits_repeats, is_on_request=True,
    ),
    _step(
        "aborted-input", "inputs were part of an aborted transaction", AppBadInput("aborted"),
        inapplicable=_without_topic, is_on_request=True,
    ),
    _step(
        "malformed-input", "inputs were malformed", AppBadInput("malformed"),
        inapplicable=_without_topic, is_on_request=True,
    ),
)  # fmt: skip

CHECKLIST = (
    {step.case.name: step for step in _STEPS if step.case} | ENDPOINT_CASES | DEPENDENCY_CASES
)
"""In the order of a run. The cases that show the most common losses come first."""

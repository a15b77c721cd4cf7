"""Crash the user's application, at any moment or just after one of its requests."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, ClassVar, Literal

from faults.support.app_instances import AppFault, app_traits, application_of, occurs, take_down
from faults.support.kafka_apis import api_key
from faults.support.request_proxy import ProxiedListener, ProxyFault
from faults.support.request_selection import MAX_MS
from harness.core.app import Application
from harness.core.cluster import Broker, Cluster, ClusterSpec
from harness.core.errors import ClusterBroken
from harness.core.fault import Evidence, FaultTraits, fault
from harness.core.hit import hit_details
from harness.core.wait import pause
from harness.security.access import has_client_tls

_COMMITS = ("OffsetCommit", "EndTxn")
_AUTO_WAIT_S = 12.0
_STALL_S = 7.0
"""Both exceed 5 s, the default interval of auto-commit."""
_NAMED_WAIT_S = 45.0
"""Kafka Streams commits every 30 s by default."""
_REBALANCE_S, _LONGEST_JOIN_S = 3.0, 30.0
"""The other members learn of a new one within the default heartbeat interval."""
_ARMING_MS = 1000
"""The rule selects no request until it has reached every broker."""


@dataclass(frozen=True, slots=True)
class _CutOff(ProxyFault):
    """The rule in the proxy that cuts the program off at its next request of these APIs.

    With `stalls`, its Produce requests do not reach a broker from the start.
    """

    apis: tuple[str, ...] = ()
    stalls: bool = False

    def listener_on(self, cluster: ClusterSpec | None) -> ProxiedListener:
        # A service cannot use the listener that advertises this machine's addresses.
        return "replication" if cluster and cluster.app_service else "client"

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        listener = self.listener_on(cluster)
        has_tls = (
            has_client_tls(cluster) if listener == "client" else listener in cluster.internal_tls
        )
        if has_tls or cluster.bootstrap is not None:
            return "app_kill can see requests only in Docker and without TLS: use after=nothing."
        return None

    def rule_settings(self) -> dict[str, Any]:
        return {
            "effect": "cut_off",
            "api_keys": list(map(api_key, self.apis)),
            "blocked_keys": [api_key("Produce")] if self.stalls else [],
            "start_ms": _ARMING_MS,
            "ms": MAX_MS,
        }

    def describe_hit(self, api: str | None, sender: str) -> str:
        return f"withheld {api} response to {sender}"


_AFTER_PRODUCE = _CutOff(("Produce",))
_TURNS = (_CutOff(_COMMITS, stalls=True), _CutOff(_COMMITS), None, _AFTER_PRODUCE)
"""The moments of `auto` that suit at-least-once. None is a kill at once."""


@fault("app_kill")
@dataclass(frozen=True, slots=True)
class AppKill(AppFault):
    """Kill the program with SIGKILL, at once or just after a request; heal by restarting it.

    With a request, the broker performs it, and its response never reaches the program. The
    program's later writes and commits do not reach Kafka, as if it had died at that moment. The
    sender of a request is not known, so all instances are killed. Otherwise one is.

    With `auto`, the kills of a run take four moments in turn: after a commit while the program's
    Produce requests are delayed, after a commit, at once, and after a Produce request. The first
    two lose inputs that were committed too early. The last repeats inputs, so it comes first unless
    the guarantee is at-least-once.

    Evidence: no process of the instance is left, and the proxy journals the response. After
    healing, the instance runs.

    Limits: requests are seen only in Docker and without TLS. With `auto`, a program that does not
    send the request within 12 s is killed anyway. A named request must come within 45 s.

    Attributes:
        after: `OffsetCommit`, `Produce`, `EndTxn`, `auto`, or `nothing` to kill at once.
        instance: kill this instance, at once. By default the one that has run the longest.
    """

    traits: ClassVar[FaultTraits] = app_traits(
        "the instance's processes must be gone, after the request if one is named, and then restart"
    )

    after: Literal["auto", "nothing", "OffsetCommit", "Produce", "EndTxn"] = "auto"

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        if self.after in ("auto", "nothing"):
            return None
        if self.instance is not None:
            return "app_kill after a request kills every instance: leave out instance."
        return _CutOff().unmet_requirement(cluster)

    def prepare(self, cluster: Cluster) -> None:
        if self._may_use_requests(cluster):
            _CutOff().prepare(cluster)

    def inject(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        del victims
        app, number = application_of(cluster), self.choose(cluster)
        trigger = self._trigger(app) if self._may_use_requests(cluster) else None
        if trigger is None:
            return take_down(cluster, [number])
        if trigger.stalls:
            _await_members(app)
        is_named = self.after != "auto"
        limit_s = _NAMED_WAIT_S if is_named else _STALL_S if trigger.stalls else _AUTO_WAIT_S
        try:
            trigger.inject(cluster, cluster.brokers)
            is_hit = occurs(
                app, lambda: trigger.hits(cluster, cluster.brokers), limit_s,
                f"the program's {' or '.join(trigger.apis)}",
            )  # fmt: skip
            hits = trigger.hits(cluster, cluster.brokers) if is_hit else ()
            numbers = {number, *(app.instances.running() if is_hit or trigger.stalls else ())}
            evidence = take_down(cluster, sorted(numbers))
        except ClusterBroken:
            if is_named:
                raise
            return take_down(cluster, [number])
        finally:
            # If this fails, the agent releases the proxy when the lease ends.
            with suppress(ClusterBroken):
                trigger.release(cluster, cluster.brokers)
        # A correct program does not commit while its writes are delayed.
        app.tally[f"missed {trigger}"] += not (is_hit or trigger.stalls)
        details = {**evidence.details, **({"delayed": True} if trigger.stalls else {})}
        if not is_hit and not is_named:
            return replace(evidence, details=details)
        return replace(
            evidence,
            observed=evidence.observed and is_hit,
            details=details | hit_details(hits),
            question="" if is_hit else f"does the program send {self.after} requests?",
        )

    def _may_use_requests(self, cluster: Cluster) -> bool:
        is_wanted = self.after != "nothing" and self.instance is None
        return is_wanted and _CutOff().unmet_requirement(cluster.spec) is None

    def _trigger(self, app: Application) -> _CutOff | None:
        if self.after != "auto":
            return _CutOff((self.after,))
        spec = app.spec
        ordered = _TURNS if spec.guarantee == "at-least-once" else (_TURNS[-1], *_TURNS[:-1])
        turns = [
            trigger
            for trigger in ordered
            if not app.tally[f"missed {trigger}"]
            and (trigger != _AFTER_PRODUCE or spec.output_topics)
        ]
        app.tally["kills"] += 1
        return turns[(app.tally["kills"] - 1) % len(turns)]


def _await_members(app: Application) -> None:
    """Give a restarted instance time to join: a group commits nothing while it rebalances."""
    join_s = min(app.startup_s + _REBALANCE_S, _LONGEST_JOIN_S)
    pause(max(0.0, join_s - app.instances.since_start_s()), app.stop)

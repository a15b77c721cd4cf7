"""Crash the user's application, at any moment or just before or after one of its requests."""

import math
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import ClassVar, Literal

from faults.support.app_instances import AppFault, app_traits, application_of, occurs, take_down
from faults.support.program_rule import ProgramRule
from faults.support.request_proxy import journal_of, release
from faults.support.request_selection import MAX_MS
from harness.core.app.model import INSTANCES, Application
from harness.core.app.needs import longer_than_commit_s
from harness.core.cluster import Broker, Cluster
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, UsageError
from harness.core.fault import Evidence, FaultTraits, fault
from harness.core.hit import hit_details
from harness.core.kafka.apis import api_key
from harness.core.wait import pause, waiting_for

_COMMITS = ("OffsetCommit", "EndTxn")
_AUTO_WAIT_S = 12.0
"""Above 5 s, the default interval of auto-commit."""
_NAMED_WAIT_S = 70.0
"""Kafka Connect commits every 60 s by default."""
_BACKLOG_COMMITS = 2
"""With a backlog, this many commits pass first, so that the program is at full speed."""
_ARMING_MS = 1000
"""The rule selects no request until it has reached every broker."""


@dataclass(frozen=True, slots=True)
class _CutOff:
    """The moment at which the proxy cuts the program off: its next request of these APIs.

    Without any, its Produce requests do not reach a broker from the start.
    """

    apis: tuple[str, ...]
    is_before: bool = False
    skip: int = 0

    @property
    def rule(self) -> ProgramRule:
        settings = {
            "effect": "cut_off",
            "api_keys": list(map(api_key, self.apis)),
            "blocked_keys": [] if self.apis else [api_key("Produce")],
            "before": self.is_before,
            "skip": self.skip,
            "start_ms": 0 if self.skip else _ARMING_MS,
            "ms": MAX_MS,
        }
        part = "request of" if self.is_before else "response to"
        return ProgramRule(settings, f"withheld {{api}} {part} {{sender}}")


_AFTER_PRODUCE, _HELD_WRITES = _CutOff(("Produce",)), _CutOff(())
_TURNS = (_HELD_WRITES, _CutOff(_COMMITS), None, _AFTER_PRODUCE)
"""The moments of `auto` that suit at-least-once. None is a kill at once."""


@fault("app_kill")
@dataclass(frozen=True, slots=True)
class AppKill(AppFault):
    """Kill the program with SIGKILL, at once or at a request; heal by restarting it.

    With `after`, the broker performs the request, and its response never reaches the program. With
    `before`, the request never reaches the broker. The program's later writes and commits do not
    reach Kafka, as if it had died at that moment. The sender of a request is not known, so all
    instances are killed. Otherwise one is.

    With `auto`, the kills of a run take four moments in turn: after the program's Produce
    requests have been held back, after a commit, at once, and after a Produce request. The first
    two lose inputs that were committed too early. The last repeats inputs, so it comes first unless
    the guarantee is at-least-once.

    Evidence: no process of the instance is left, and the proxy journals the response. After
    healing, the instance runs.

    Limits: with `auto`, a program that does not send the request within 12 s is killed anyway. A
    named request must come within 70 s. Both waits are longer if the program has been seen to
    commit less often.

    Attributes:
        after: `OffsetCommit`, `Produce`, `TxnOffsetCommit`, `EndTxn`, `auto`, or `nothing` to kill
            at once.
        before: instead of `after`, one of the four requests. With `Produce`, these are held back
            for longer than the program's commit interval and at least 7 s, so that it can commit
            what it has not written.
        backlog_s: instead, keep all instances down for this long, and kill them again while they
            work through the backlog.
        every_instance: kill all instances, also without a request.
        instance: kill this instance, at once. By default the one that has run the longest.
    """

    traits: ClassVar[FaultTraits] = app_traits(
        "the instance's processes must be gone, after the request if one is named, and then restart"
    )

    after: Literal["auto", "nothing", "OffsetCommit", "Produce", "TxnOffsetCommit", "EndTxn"] = (
        "auto"
    )
    before: Literal["OffsetCommit", "Produce", "TxnOffsetCommit", "EndTxn"] | None = None
    backlog_s: float | None = None
    every_instance: bool = False

    def __post_init__(self) -> None:
        AppFault.__post_init__(self)
        if (self.after != "auto") + (self.before is not None) + (self.backlog_s is not None) > 1:
            raise UsageError("app_kill takes only one of after, before and backlog_s.")
        if self.backlog_s is not None and self.backlog_s <= 0:
            raise UsageError(f"backlog_s must be above 0, not {self.backlog_s:g}.")

    @property
    def _api(self) -> str | None:
        return self.before or (None if self.after in ("auto", "nothing") else self.after)

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        del cluster
        if self.instance is not None and (self._api or self.backlog_s or self.every_instance):
            return "This app_kill kills every instance: leave out instance."
        return None

    def inject(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        del victims
        app, number = application_of(cluster), self.choose(cluster)
        everyone = sorted({number, *range(app.spec.instances)})
        chosen = everyone if self.every_instance else [number]
        if self.backlog_s:
            return _kill_with_backlog(cluster, everyone, self.backlog_s)
        if (trigger := self._trigger(app)) is None:
            app.hold_inputs()
            return take_down(cluster, chosen)
        rule, brokers, details = trigger.rule, cluster.brokers, dict[str, object]()
        least_s = _NAMED_WAIT_S if self._api else _AUTO_WAIT_S
        limit_s = max(least_s, longer_than_commit_s(app.commit_s))
        try:
            if trigger == _HELD_WRITES:
                details = _hold_writes(cluster, limit_s)
                is_hit = "held_s" in details
            else:
                rule.inject(cluster, brokers)
                is_hit = occurs(
                    app,
                    lambda: rule.hits(cluster, brokers),
                    limit_s,
                    f"the program's {' or '.join(trigger.apis)}",
                )
            app.hold_inputs()
            evidence = take_down(cluster, everyone if is_hit else chosen)
            if trigger.apis and (is_hit or self._api):
                details = hit_details(rule.hits(cluster, brokers) if is_hit else ())
            elif not is_hit and self._api:
                details = hit_details(())
        except ClusterBroken:
            if self._api:
                raise
            return take_down(cluster, cluster.fault_state.get(INSTANCES, chosen))
        finally:
            _release(cluster)
        app.tally[f"missed {trigger}"] += not is_hit
        is_missed = not is_hit and self._api is not None
        return replace(
            evidence,
            observed=evidence.observed and not is_missed,
            details={**evidence.details, **details},
            question=f"does the program send {self._api} requests?" if is_missed else "",
        )

    def _trigger(self, app: Application) -> _CutOff | None:
        if self.before == "Produce":
            return _HELD_WRITES
        if self._api:
            return _CutOff((self._api,), is_before=self.before is not None)
        if self.after == "nothing" or self.instance is not None:
            return None
        spec = app.spec
        ordered = _TURNS if spec.guarantee == "at-least-once" else (_TURNS[-1], *_TURNS[:-1])
        turns = [
            trigger
            for trigger in ordered
            if not app.tally[f"missed {trigger}"]
            and (trigger not in (_AFTER_PRODUCE, _HELD_WRITES) or spec.output_topics)
        ]
        app.tally["kills"] += 1
        return turns[(app.tally["kills"] - 1) % len(turns)]


def _hold_writes(cluster: Cluster, limit_s: float) -> dict[str, object]:
    """Return the evidence, which is empty if no write came.

    An earlier commit would prove nothing, because it may be for the writes before these.
    """
    app, rule = application_of(cluster), _HELD_WRITES.rule
    app.await_members()
    rule.inject(cluster, cluster.brokers)
    if not occurs(app, lambda: (journal_of(cluster) or {}).get("blocked"), limit_s, "a write"):
        return {}
    begin_s, hold_s = time.monotonic(), longer_than_commit_s(app.commit_s)
    app.hold_inputs()
    # The program may commit after a number of records, and not after a time.
    app.keep_pace(is_on=True)
    with waiting_for("a commit interval while the writes are held back", timeout_s=hold_s):
        pause(hold_s, app.stop)
    app.keep_pace(is_on=False)
    return {"delayed": True, "held_s": math.ceil(10 * (time.monotonic() - begin_s)) / 10}


def _kill_with_backlog(cluster: Cluster, numbers: Sequence[int], backlog_s: float) -> Evidence:
    """The second kill follows an early commit or, if none comes, the first outputs."""
    app, rule = application_of(cluster), _CutOff(_COMMITS, skip=_BACKLOG_COMMITS).rule
    if not (first := take_down(cluster, numbers)).observed:
        return first
    down_ns = time.monotonic_ns()
    pause(backlog_s, app.stop)
    try:
        rule.inject(cluster, cluster.brokers)
        for number in numbers:
            app.instances.start(number)
        has_begun = occurs(
            app,
            lambda: any(app.processed_since(down_ns)) or rule.hits(cluster, cluster.brokers),
            app.spec.stuck_after_s,
            "the program to begin with its backlog",
        )
        evidence = take_down(cluster, numbers)
    finally:
        _release(cluster)
    return replace(
        evidence,
        observed=evidence.observed and has_begun,
        question="" if has_begun else "does the program continue after a restart?",
    )


def _release(cluster: Cluster) -> None:
    # If this fails, the agent releases the proxy when the lease ends.
    with suppress(ClusterBroken):
        release(cluster)

"""Makes group members join, leave, crash, freeze and restart while faults are injected.

Each of these moves is written to members.jsonl before it is made. It is then confirmed by the group
coordinator and by the exit code of the member's process.
"""

import threading
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from operator import attrgetter
from random import Random
from typing import Any

from harness.core.errors import KafkaChaosError, WaitTimeout
from harness.core.kafka.membership import SESSIONS, Membership
from harness.core.wait import occurs, pause, wait_until
from harness.core.workload import ClientSpec, Grouped, Move
from harness.core.workload_hooks import workload_hooks
from harness.journals.members import (
    MEMBERS,
    Confirmation,
    GroupAwaited,
    GroupCounts,
    GroupReported,
    MoveDecided,
    MoveFailed,
    MoveMade,
    MoveSeen,
    MoveSettled,
)
from harness.journals.run_info import add_client
from harness.run.client_process import ClientProcess
from harness.run.context import RunContext
from harness.run.group_progress import CommittedOffsets, GroupProgress
from harness.run.group_watch import GroupView, GroupWatch

_TICK_S = 0.1
_VICTIM_S = 30.0
_HOLD_S = 15.0
_MIN_GAP_S = 2.0
_LATE_S = 10.0
_KILLED = -9
_FREEZE_S = 30.0
_TAKE_OVER_S = 1.5
"""A frozen member stays frozen this long after its partitions have moved, for their next commit."""
_START_S = 180.0
_STABLE_S = 2.0
"""A restart waits until the group has been stable for this long, and as long again afterwards."""
_CONTENT = attrgetter("state", "protocol", "members")
_FINAL_RESTARTS = 3
_FINAL_RESTART = Move(at_s=0, kind="restart")
_COORDINATOR_SILENT_S = 10.0
"""A coordinator that has not returned committed offsets for this long is unhealthy."""


@dataclass(slots=True, kw_only=True)
class _UnconfirmedMove:
    id: str
    kind: str
    client: ClientProcess
    made_ns: int
    replaced_id: str | None = None


class Churn:
    """Makes and confirms the membership changes of a consumer group.

    `moves` must be sorted by time. The context's clients are the initial members. `seen_s` is the
    timeout for confirmations after the last move. `close` also closes `watch`.
    """

    def __init__(
        self,
        workload: Grouped,
        moves: Sequence[Move],
        context: RunContext,
        watch: GroupWatch,
        *,
        seen_s: float,
    ) -> None:
        self._workload = workload
        self._moves = moves
        self._context = context
        self._seen_s = seen_s
        self._journal = MEMBERS.open(context.run_dir.path)
        self._watch = watch
        self._members = [c for c in context.clients if "member" in c.spec.settings]
        self._leaving: set[int] = set()
        self._present: set[int] = set()
        self._unconfirmed: list[_UnconfirmedMove] = []
        self._last: GroupView | None = None
        self._changed_ns = self._made_ns = 0
        self._is_moving = False
        self._stop = context.stop

    def run(self, stop: threading.Event) -> None:
        """Make the moves until `stop` is set, then wait for their confirmations.

        Moves delayed until long after the last planned one are skipped, except for a join into an
        empty group.
        """
        self._stop = stop
        begin_ns = time.monotonic_ns()
        for number, client in enumerate(self._members, start=1):
            self._decide(f"m{number}", "join", client.spec.process, at_s=None)
            self._made(f"m{number}", "join", client)
        for number, move in enumerate(self._moves, start=len(self._members) + 1):
            due_ns = begin_ns + int(move.at_s * 1e9)
            # After a delay, several moves are due at once. Each still gets its own rebalance.
            due_ns = max(due_ns, self._made_ns + int(_MIN_GAP_S * 1e9))
            while time.monotonic_ns() < due_ns and not self._stop.is_set():
                self._observe()
                pause(_TICK_S, self._stop)
            if self._stop.is_set():
                return
            is_late = time.monotonic_ns() > begin_ns + int((self._moves[-1].at_s + _LATE_S) * 1e9)
            if is_late and (move.kind != "join" or self._staying()):
                # The faults are over, so this move could not overlap with one.
                break
            self._is_moving = True
            self._make(f"m{number}", move)
            self._made_ns, self._is_moving = time.monotonic_ns(), False
        self._await_confirmations(self._stop)

    def disturbed_ns(self) -> int:
        """Return when a move was last being made."""
        return time.monotonic_ns() if self._is_moving else self._made_ns

    def _await_confirmations(self, stop: threading.Event) -> None:
        last_ns = time.monotonic_ns() + int(self._seen_s * 1e9)
        while self._unconfirmed and time.monotonic_ns() < last_ns and not stop.is_set():
            self._observe()
            pause(_TICK_S, stop)

    def catch_up(self, *, limit_s: float, progress: GroupProgress | None = None) -> None:
        """After producers have stopped, wait for the group to commit all records; log the result.

        Members drop their simulated processing time, which only the moves needed. The wait ends
        early if the group does nothing for `stuck_after_s`. `progress` defaults to the committed
        offsets.
        """
        membership = workload_hooks(self._workload).membership
        if membership is not None and membership.static:
            self._restart_at_rest(membership)
        topic = self._workload.topic
        admin = self._context.cluster.admin
        group = progress or CommittedOffsets(admin, self._workload)
        partitions = sorted(p for name, p in admin.partitions(topic) if name == topic)
        committed: dict[int, int] = {}
        ends: dict[int, int] = {}
        began_ns = moved_ns = time.monotonic_ns()
        answered_ns = activity = 0
        for client in self._members:
            with suppress(KafkaChaosError):
                client.order({"do": "hurry"})

        def is_over() -> bool:
            nonlocal moved_ns, answered_ns, activity
            self._observe()
            for partition in partitions:
                if partition not in ends:
                    with suppress(KafkaChaosError):
                        ends[partition] = admin.end_offset(topic, partition)
            offsets = group.positions({partition: ends.get(partition) for partition in partitions})
            now_ns = time.monotonic_ns()
            if offsets:
                answered_ns = now_ns
            if group.activity != activity or not offsets.items() <= committed.items():
                moved_ns, activity = now_ns, group.activity
            committed.update(offsets)
            stalled = now_ns - moved_ns > group.stuck_after_s * 1e9
            stalled |= not any(client.is_running for client in self._members)
            return stalled or all(p in ends and committed.get(p, 0) >= ends[p] for p in partitions)

        what = f"group {self._workload.group} to reach the end of {topic}"
        occurs(is_over, timeout_s=limit_s, what=what, interval_s=0.3, stop=self._context.stop)
        over_ns = time.monotonic_ns()
        done = all(p in ends and committed.get(p, 0) >= ends[p] for p in partitions)
        alive = [client for client in self._members if client.is_running]
        owners = self._last.members if self._last else {}
        own_names = set(map(_name, self._members))
        # A member reports its counters about once a second, unless it hangs or was stopped.
        working = tuple(c.spec.process for c in alive if int(c.counts.get("t_ns", 0)) > moved_ns)
        is_answering = over_ns - answered_ns < _COORDINATOR_SILENT_S * 1e9
        awaited = GroupAwaited(
            event="caught-up" if done else "behind",
            committed={str(p): offset for p, offset in sorted(committed.items())},
            ends={str(p): offset for p, offset in sorted(ends.items())},
            waited_s=round((over_ns - began_ns) / 1e9, 3),
            still_s=round((over_ns - moved_ns) / 1e9, 3),
            bound_s=group.stuck_after_s,
            working=working,
            silent=tuple(c.spec.process for c in alive if c.spec.process not in working),
            strangers=tuple(sorted(set(owners) - own_names)),
            state=self._last.state if self._last else None,
            brokers_well=is_answering and self._has_full_isr(),
            time_ns=time.monotonic_ns(),
        )
        self._journal.append(awaited)
        # If the group was already caught up, the last moves may still be unconfirmed.
        self._await_confirmations(self._context.stop)

    def _restart_at_rest(self, membership: Membership) -> None:
        """Restart a static member after the last heal, since faults may disturb all the others.

        It is repeated if the coordinator does not list the new process in time.
        """
        self._stop = self._context.stop
        # The verifier counts a restart as disturbed for this long after a fault or a freeze.
        pause(SESSIONS * membership.session_s, self._stop)
        for attempt in range(1, _FINAL_RESTARTS + 1):
            number = f"r{attempt}"
            if self._stop.is_set() or not (victims := self._choose(number, _FINAL_RESTART)):
                return
            absent_s = self._restart(number, victims[0])
            if absent_s is None or absent_s < membership.absence_s:
                return

    def _has_full_isr(self) -> bool:
        with suppress(KafkaChaosError):
            return self._context.cluster.has_full_isr(self._context.topics)
        return False

    def close(self) -> None:
        """Stop polling the group and record the members' counters."""
        self._watch.close()
        if self._watch.failure:
            self._context.note([self._watch.failure])
        processed, commits, rebalances = (
            sum(int(c.counts.get(name, 0)) for c in self._members)
            for name in ("processed", "commits", "rebalances")
        )
        counts = GroupCounts(
            time_ns=time.monotonic_ns(),
            processed=processed,
            commits=commits,
            rebalances=rebalances,
            watch_deaths=self._watch.deaths,
        )
        self._journal.append(counts)
        self._journal.close()

    def _make(self, number: str, move: Move) -> None:
        if move.kind == "join":
            self._join(number, move)
            return
        victims = self._choose(number, move)
        if victims and move.kind == "restart":
            self._restart(number, victims[0], at_s=move.at_s)
            return
        ids = [f"{number}.{place}" for place in range(1, len(victims) + 1)]
        numbered = dict(zip(ids if move.everyone else [number], victims, strict=False))
        for id_, client in numbered.items():
            self._decide(id_, move.kind, client.spec.process, at_s=move.at_s)
        for id_, client in numbered.items():
            (self._freeze if move.kind == "freeze" else self._remove_member)(id_, move, client)

    def _choose(self, number: str, move: Move) -> list[ClientProcess]:
        """Wait for a move's victims; record it as failed if there are none."""
        # A separate random stream per move, as the nemesis has per fault.
        random = Random(f"{self._context.seed}/{number}/member")  # noqa: S311 (a draw that its seed repeats, no secret)
        try:
            return wait_until(
                lambda: self._victims(random, move),
                timeout_s=_VICTIM_S,
                interval_s=_TICK_S,
                stop=self._stop,
                what="all members to be in the group"
                if move.everyone
                else "a second member of the group, so that one is left",
            )
        except WaitTimeout as error:
            # After a stop, the move is left out like those that follow it.
            if not self._stop.is_set():
                self._decide(number, move.kind, None, at_s=move.at_s)
                self._journal.append(
                    MoveFailed(id=number, time_ns=time.monotonic_ns(), error=str(error))
                )
            return []

    def _freeze(self, number: str, move: Move, client: ClientProcess) -> None:
        """Suspend a member until others have its partitions. A fault may prevent that."""
        # During a fault, the member may have no records. It then freezes between two polls.
        self._hold(client, move)
        try:
            order = client.order({"do": "freeze", "limit_s": _FREEZE_S + 2 * _HOLD_S})
        except KafkaChaosError as error:
            self._journal.append(
                MoveFailed(id=number, time_ns=time.monotonic_ns(), error=str(error))
            )
            return
        if not self._await(lambda: client.reply(order) is not None, _HOLD_S):
            self._journal.append(
                MoveFailed(
                    id=number, time_ns=time.monotonic_ns(), error="The member did not respond."
                )
            )
            return
        frozen_ns = time.monotonic_ns()
        self._say(client, f"is frozen before {move.before}")
        self._journal.append(MoveMade(id=number, time_ns=time.monotonic_ns()))
        try:
            is_expelled = self._await(lambda: _is_replaced(client, self._last), _FREEZE_S)
            self._await(lambda: False, _TAKE_OVER_S)
            is_silent = int(client.counts.get("t_ns", 0)) <= frozen_ns
        finally:
            client.resume()
        details = {"expelled": is_expelled, "frozen_s": _seconds_since(frozen_ns)}
        evidence = Confirmation(observed=is_silent, details=details)
        self._journal.append(MoveSeen(id=number, time_ns=time.monotonic_ns(), evidence=evidence))
        self._say(client, "resumes")

    def _restart(self, number: str, old: ClientProcess, at_s: float | None = None) -> float | None:
        """Replace a static member's process; return how long the coordinator took to list it.

        The new process is started first, so that its start does not use up the session.
        """
        spec = self._workload.member(len(self._members))
        config = old.spec.settings["config"]
        hold = {"before": "subscribe", "count": 1}
        spec = spec.with_settings(config=config, hold=hold)
        process = old.spec.process
        self._decide(number, "restart", process, at_s=at_s, successor=spec.process)
        new = self._start(spec)
        ready = new.order({"do": "held"})
        self._await(lambda: new.reply(ready) is not None or not new.is_running, _START_S)
        is_stable = self._await(lambda: self._is_stable(without=new, for_s=_STABLE_S), _HOLD_S)
        entry = _UnconfirmedMove(
            id=number,
            kind="restart",
            client=new,
            made_ns=time.monotonic_ns(),
            replaced_id=self._last.member_ids.get(_name(old)) if self._last else None,
        )
        self._leaving.add(process)
        self._journal.append(MoveMade(id=number, time_ns=time.monotonic_ns(), stable=is_stable))
        # Under KIP-848, an instance id is free only after its member has left.
        if spec.process % 2 and config.get("group.protocol") != "consumer":
            old.kill()
        else:
            old.ask_to_stop()
            self._await(lambda: not old.is_running, _HOLD_S)
        self._say(old, f"restarts as member {spec.process}")
        with suppress(KafkaChaosError):
            new.order({"do": "go"})
        self._unconfirmed.append(entry)
        if not self._await(lambda: entry not in self._unconfirmed, _HOLD_S):
            return None
        absent_s = _seconds_since(entry.made_ns)
        self._await(lambda: False, _STABLE_S)
        self._journal.append(MoveSettled(id=number, time_ns=time.monotonic_ns()))
        return absent_s

    def _is_stable(self, *, without: ClientProcess, for_s: float = 0.0) -> bool:
        """Return whether the coordinator reports a stable group of exactly the running members."""
        names = {_name(client) for client in self._staying() if client is not without}
        view = self._last
        return (
            view is not None
            and (view.state, set(view.members)) == ("STABLE", names)
            and view.asked_ns - self._changed_ns >= for_s * 1e9
        )

    def _await(self, condition: Callable[[], bool], limit_s: float) -> bool:
        """Observe the group until the condition holds; return False at the limit or on a stop."""

        def holds() -> bool:
            self._observe()
            return condition()

        what = "a change of the group"
        return occurs(holds, timeout_s=limit_s, interval_s=_TICK_S / 2, stop=self._stop, what=what)

    def _remove_member(self, number: str, move: Move, client: ClientProcess) -> None:
        if move.kind == "leave":
            self._say(client, "leaves")
            client.ask_to_stop()
            self._made(number, "leave", client)
            return
        hand = self._hold(client, move)
        client.kill()
        caught = f" in the middle of {move.before}" if hand is not None else ""
        self._say(client, f"is killed{caught}")
        self._made(number, "crash", client, hand=hand)

    def _join(self, number: str, move: Move) -> None:
        spec = self._workload.member(len(self._members))
        self._decide(number, "join", spec.process, at_s=move.at_s)
        client = self._start(spec)
        self._say(client, "joins")
        self._made(number, "join", client)

    def _start(self, spec: ClientSpec) -> ClientProcess:
        # The checkers have to know that a group moves its partitions.
        add_client(self._context.run_dir, spec.described())
        (client,) = self._context.start_clients([spec])
        self._members.append(client)
        return client

    def _staying(self) -> list[ClientProcess]:
        return [c for c in self._members if c.is_running and c.spec.process not in self._leaving]

    def _victims(self, random: Random, move: Move) -> list[ClientProcess]:
        """Return a random member if another would remain, or all members if all have joined."""
        self._observe()
        running = self._staying()
        # A departure can be confirmed only after the join was confirmed.
        joined = [client for client in running if client.spec.process in self._present]
        if move.everyone:
            return joined if len(joined) == len(running) else []
        if len(joined) < (1 if move.kind == "restart" else 2):
            return []
        if move.before is not None:
            # A member without partitions has no records in progress.
            owners = self._last.members if self._last else {}
            busy = [c for c in joined if owners.get(_name(c))]
            joined = busy or joined
        return [random.choice(joined)]

    def _hold(self, client: ClientProcess, move: Move) -> dict[str, int] | None:
        """Pause a member before a step; return its pending record counts, or None on failure."""
        if move.before is None:
            return None
        last_ns = time.monotonic_ns() + int(_HOLD_S * 1e9)
        answer: dict[str, Any] | None = None
        for what in ({"do": "hold", "before": move.before, "count": move.count}, {"do": "held"}):
            try:
                order = client.order(what)
            except KafkaChaosError:
                return None
            while (answer := client.reply(order)) is None:
                if time.monotonic_ns() > last_ns or self._stop.is_set():
                    return None
                self._observe()
                pause(_TICK_S / 2, self._stop)
        if answer is None or "processed" not in answer:
            return None
        pause(move.linger_s, self._stop)
        return {name: len(answer.get(name, [])) for name in ("unprocessed", "uncommitted")}

    def _observe(self) -> None:
        """Record the coordinator's latest response and the moves that it confirms."""
        view = self._watch.view
        if view is None or view is self._last:
            return
        if self._last is None or _CONTENT(view) != _CONTENT(self._last):
            self._changed_ns = view.answered_ns
            reported = GroupReported(
                time_ns=time.monotonic_ns(),
                asked_ns=view.asked_ns,
                answered_ns=view.answered_ns,
                state=view.state,
                protocol=view.protocol,
                members={name: tuple(places) for name, places in sorted(view.members.items())},
            )
            self._journal.append(reported)
        self._last = view
        for entry in list(self._unconfirmed):
            if details := _confirmation(entry, view):
                if entry.kind in ("join", "restart"):
                    self._present.add(entry.client.spec.process)
                else:
                    # The process has exited; this closes its pipes.
                    entry.client.await_end(timeout_s=1)
                self._unconfirmed.remove(entry)
                evidence = Confirmation(observed=True, details=details)
                self._journal.append(
                    MoveSeen(id=entry.id, time_ns=time.monotonic_ns(), evidence=evidence)
                )

    def _decide(
        self,
        number: str,
        kind: str,
        process: int | None,
        *,
        at_s: float | None,
        successor: int | None = None,
    ) -> None:
        decided = MoveDecided(
            id=number,
            time_ns=time.monotonic_ns(),
            move=kind,
            process=process,
            at_s=at_s,
            successor=successor,
        )
        self._journal.append(decided)

    def _made(
        self, number: str, kind: str, client: ClientProcess, hand: dict[str, int] | None = None
    ) -> None:
        made_ns = time.monotonic_ns()
        if kind != "join":
            self._leaving.add(client.spec.process)
        self._unconfirmed.append(
            _UnconfirmedMove(id=number, kind=kind, client=client, made_ns=made_ns)
        )
        exit_code = client.exit_code if kind == "crash" else None
        self._journal.append(MoveMade(id=number, time_ns=made_ns, exit=exit_code, hand=hand))

    def _say(self, client: ClientProcess, what: str) -> None:
        self._context.progress.say(f"member {client.spec.process} {what}")


def _confirmation(entry: _UnconfirmedMove, view: GroupView) -> dict[str, Any]:
    """Return the evidence for a move, or an empty dict while any check is outstanding."""
    client = entry.client
    name = _name(client)
    after_s = round((view.answered_ns - entry.made_ns) / 1e9, 3)
    if view.asked_ns <= entry.made_ns:
        return {}
    if entry.kind in ("join", "restart"):
        if name not in view.members or view.member_ids.get(name, "") == entry.replaced_id:
            return {}
        return {"in_group_after_s": after_s, "state": view.state, "members": len(view.members)}
    # An empty member list proves nothing: the coordinator may not have loaded the group yet.
    if client.is_running or name in view.members or not view.members:
        return {}
    code = client.exit_code
    if code != (_KILLED if entry.kind == "crash" else 0):
        return {}
    return {
        "exit_code": code,
        "gone_from_group_after_s": after_s,
        "state": view.state,
        "members": len(view.members),
    }


def _is_replaced(client: ClientProcess, view: GroupView | None) -> bool:
    return view is not None and view.state == "STABLE" and _name(client) not in view.members


def _seconds_since(time_ns: int) -> float:
    return round((time.monotonic_ns() - time_ns) / 1e9, 3)


def _name(client: ClientProcess) -> str:
    """Return a member's `client.id`, which is its instance id if it has one."""
    default = client_id(client.spec.process)
    return str(client.spec.settings.get("config", {}).get("group.instance.id", default))


def client_id(process: int) -> str:
    """Return the `client.id` of a member."""
    return f"member-{process}"

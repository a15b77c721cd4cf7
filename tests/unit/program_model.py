"""A model of a relay with the switches of `tests.drawn_programs`, and of its group and topics."""

import math
from collections import Counter
from dataclasses import dataclass, field
from itertools import count

from harness.core.app.model import key_of
from harness.core.app.traffic import Membership

INPUT, OUTPUT, GROUP, PARTITIONS = "in", "out", "relay", 6
BLOCKED = "blocked"
UNKNOWN_SERVER_ERROR = -1
_START_S, _REBALANCE_S, _SESSION_S, _HEARTBEAT_S = 2.0, 2.0, 10.0, 3.0
_SCALED_DOWN_AFTER_S = 25.0


@dataclass
class Instance:
    """`positions` is how far it has read its partitions, and `written` how far that is safe."""

    started_s: float
    members: list[str] = field(default_factory=list)
    exit_code: int | None = None
    is_paused: bool = False
    is_dead: bool = False
    is_hung: bool = False
    commits: bool = True
    is_blocked: bool = False
    positions: dict[int, int] = field(default_factory=dict)
    written: dict[int, int] = field(default_factory=dict)
    budget: float = 0.0
    committed_s: float = 0.0
    heartbeat_s: float = 0.0


class Relay:
    """Also the runtime of its instances. `request` returns an API's error code, BLOCKED or 0."""

    def __init__(self, switches, clock, request):
        self.switches, self._clock, self._request = switches, clock, request
        self.inputs = [[] for _ in range(PARTITIONS)]
        self.outputs = [[] for _ in range(PARTITIONS)]
        self.copies, self.committed = Counter(), {}
        self.instances, self.heard_s, self.disconnected = {}, {}, set()
        self.assignment, self._stable_s = {}, math.inf
        self._ids = (f"member-{n}" for n in count())

    def start(self, number):
        now_s = self._clock()
        self.instances[number] = Instance(started_s=now_s, committed_s=now_s)

    def exit_code(self, number):
        return self.instances[number].exit_code

    def is_paused(self, number):
        return self.instances[number].is_paused

    def signal(self, number, signal):
        instance = self.instances[number]
        instance.is_paused = signal == "SIGSTOP"
        if signal in ("SIGKILL", "SIGTERM"):
            self._exit(instance, 137 if signal == "SIGKILL" else 143)

    def last_output(self, _number):
        return b""

    def is_first_process(self, _number):
        return False

    def addresses(self):
        return []

    def save_stacks(self, *_):
        pass

    def close(self):
        pass

    def membership(self):
        members = {
            member: frozenset((INPUT, n) for n, owner in self.assignment.items() if owner == member)
            for member in self.heard_s
        }
        return Membership(members=members, is_stable=self._stable_s == math.inf)

    def remove(self, members):
        removed = tuple(member for member in members if self.heard_s.pop(member, None))
        if removed:
            self._stable_s = min(self._stable_s, self._clock() + _REBALANCE_S)
        return removed

    def step(self, elapsed_s):
        now_s = self._clock()
        self.remove([m for m, at_s in self.heard_s.items() if now_s > at_s + _SESSION_S])
        for instance in self.instances.values():
            is_up = instance.exit_code is None and not instance.is_paused
            if is_up and now_s >= instance.started_s + _START_S:
                self._keep_members(instance)
                self._work(instance, elapsed_s)
        if now_s >= self._stable_s:
            self._rebalance()

    def _exit(self, instance, code):
        instance.exit_code = code
        self.disconnected |= set(instance.members)

    def _keep_members(self, instance):
        now_s = self._clock()
        is_new = now_s < instance.started_s + _SCALED_DOWN_AFTER_S
        wanted = 3 if self.switches.scales_down and is_new else 1
        instance.members = [member for member in instance.members if member in self.heard_s]
        self.remove(instance.members[wanted:])
        del instance.members[wanted:]
        while len(instance.members) < wanted:
            self._request("JoinGroup")
            instance.members.append(next(self._ids))
            self._stable_s = min(self._stable_s, now_s + _REBALANCE_S)
        self.heard_s |= dict.fromkeys(instance.members, now_s)
        if now_s >= instance.heartbeat_s + _HEARTBEAT_S:
            instance.heartbeat_s = now_s
            self._survives(instance, self._request("Heartbeat"))

    def _rebalance(self):
        members, self._stable_s = sorted(self.heard_s), math.inf
        self.assignment = {n: members[n % len(members)] for n in range(PARTITIONS) if members}
        for instance in (each for each in self.instances.values() if each.exit_code is None):
            self._request("OffsetFetch")
            own = [n for n, member in self.assignment.items() if member in instance.members]
            starts_at_end = self.switches.bug == "starts-at-end"
            instance.positions = {
                n: self.committed.get(n, len(self.inputs[n]) * starts_at_end) for n in own
            }
            instance.written = dict(instance.positions)
        # It hangs if it loses partitions to an added instance, until the next rebalance.
        added = self.instances.get(self.switches.instances)
        has_added = added is not None and added.exit_code is None
        if first := self.instances.get(0):
            first.is_hung = self.switches.bug == "hangs-in-rebalance" and has_added

    def _work(self, instance, elapsed_s):
        if instance.is_dead or instance.is_hung or instance.exit_code is not None:
            return
        if not self._survives(instance, self._request("Fetch")):
            return
        per_s = self.switches.speed / self.switches.instances
        instance.budget = min(instance.budget, 1) + per_s * elapsed_s
        while not instance.is_blocked and instance.budget >= 1:
            unread = [n for n, at in instance.positions.items() if at < len(self.inputs[n])]
            if not unread:
                break
            oldest = min(unread, key=lambda n: self.inputs[n][instance.positions[n]])
            instance.positions[oldest] += 1
            instance.budget -= 1
        if instance.positions != instance.written:
            self._write(instance)
        may_commit = not instance.is_blocked or self.switches.bug == "auto-commit"
        is_due = self._clock() >= instance.committed_s + self.switches.commit_s
        is_up = instance.exit_code is None and not instance.is_dead
        if may_commit and is_due and is_up and instance.commits:
            self._commit(instance)

    def _write(self, instance):
        bug, error = self.switches.bug, self._request("Produce")
        instance.is_blocked = error == BLOCKED
        if error and not instance.is_blocked and bug == "stops-committing":
            instance.commits, instance.is_blocked = False, True
            return
        is_ignored = bug == "ignores-errors" or (
            bug == "ignores-one-error" and error == UNKNOWN_SERVER_ERROR
        )
        if instance.is_blocked or not (is_ignored or self._survives(instance, error)):
            return
        for number, end in instance.positions.items():
            for value in () if error else self.inputs[number][instance.written[number] : end]:
                if not (self.switches.deduplicates and self.copies[value]):
                    self.outputs[key_of(value) % PARTITIONS].append(value)
                    self.copies[value] += 1
        instance.written = dict(instance.positions)

    def _commit(self, instance):
        own = {n: at for n, at in instance.positions.items() if at > self.committed.get(n, 0)}
        if own and self._stable_s == math.inf:
            instance.committed_s = self._clock()
            error = self._request("OffsetCommit")
            if not error:
                self.committed |= own
            self._survives(instance, error)

    def _survives(self, instance, error):
        """Return whether a request has succeeded. Any error of the model is fatal."""
        if error and error != BLOCKED and self.switches.bug == "dead-worker":
            instance.is_dead = True
        elif error and error != BLOCKED:
            self._exit(instance, 1)
        return not error

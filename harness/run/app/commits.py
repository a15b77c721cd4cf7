"""Finds the program's consumer groups, and samples their offsets in the input topic."""

import math
import time
from collections import Counter, deque
from collections.abc import Callable, Mapping
from contextlib import suppress
from itertools import product
from statistics import median

from harness.cluster.protocol.admin import Admin
from harness.cluster.protocol.kafka_python import group_ids
from harness.core.app.model import FEED, AppSpec
from harness.core.errors import KafkaChaosError
from harness.journals.app import AppCommits, AppEvent
from harness.security.access import Access

_REQUEST_S = 2.0
_LIST_EVERY_S = 10.0
MAX_GROUPS = 20
"""Each group needs its own client. A program that takes a new group at every start has many."""
_TO_BE_REGULAR, _REMEMBERED = 3, 20
"""How many intervals between its commits show that the program keeps committing a partition."""
INTERVALS, _MARGIN_NS = 3, 4_000_000_000
"""A commit is overdue after this many of the usual intervals, and the margin."""

Place = tuple[str, int]


class CommitRhythm:
    """When the committed offset of each input partition changed, in any group.

    A program may commit only when it loses a partition. The next owner then fetches the offset, so
    an interval counts only if the program has sent no OffsetFetch during it.

    Attributes:
        calm_from_ns: no fault has been injected since then. One interval is enough in that time.
        latest_ns: the time of the latest commit; 0 before the first.
    """

    def __init__(self) -> None:
        self.calm_from_ns, self.latest_ns = math.inf, 0
        self._latest: dict[Place, tuple[int, int | None]] = {}
        self._intervals_ns: dict[Place, deque[int]] = {}
        self._calm_ns: list[int] = []
        self._calm_commits = Counter[Place]()

    def note(
        self, place: Place, time_ns: int, fetches: tuple[int | None, int | None] = (0, 0)
    ) -> None:
        """`fetches` counts those requests before and after the commit; None at first."""
        last_ns, earlier = self._latest.get(place, (0, None))
        if earlier is not None and earlier == fetches[1]:
            own = self._intervals_ns.setdefault(place, deque(maxlen=_REMEMBERED))
            own.append(time_ns - last_ns)
        if last_ns > self.calm_from_ns:
            self._calm_commits[place] += 1
            # Some programs fetch their offsets all the time.
            if earlier == fetches[1] or self._calm_commits[place] >= _TO_BE_REGULAR:
                self._calm_ns.append(time_ns - last_ns)
        self._latest[place], self.latest_ns = (time_ns, fetches[0]), time_ns

    def forget(self) -> None:
        """Expect no commit of a partition until it has had another."""
        self._latest = {}

    @property
    def interval_s(self) -> float | None:
        """The usual time between two commits of a partition; None unless they are regular."""
        lists = [list(own) for own in list(self._intervals_ns.values())]
        regular = [each for own in lists if len(own) >= _TO_BE_REGULAR for each in own]
        medians = [median(each) / 1e9 for each in (regular, list(self._calm_ns)) if each]
        return max(medians, default=None)

    def overdue(self, arrival_ns: Mapping[Place, int], after_ns: int = 0) -> dict[Place, int]:
        """Return since when a commit has been due, if inputs have kept arriving for far longer.

        A partition that has had no commit after `after_ns` is overdue at once.
        """
        if (interval_s := self.interval_s) is None:
            return {}
        late_ns = INTERVALS * interval_s * 1e9 + _MARGIN_NS
        return {
            place: last_ns + round(interval_s * 1e9)
            for place, (last_ns, _) in list(self._latest.items())
            if arrival_ns.get(place, 0) > last_ns + late_ns * (last_ns > after_ns)
        }


class CommitWatch:
    """`groups` are the groups that have appeared since the watch was created, oldest first.

    In a pipeline, `may_be_own` leaves out those of the other stages.
    """

    def __init__(
        self,
        access: Access,
        admin: Admin,
        spec: AppSpec,
        record: Callable[[AppEvent], None],
        may_be_own: Callable[[str], bool] = lambda _: True,
    ) -> None:
        self._may_be_own = may_be_own
        self.groups: list[str] = []
        self._access, self._spec, self._record = access, spec, record
        self._admin, self.rhythm, self._complete_s = admin, CommitRhythm(), -math.inf
        self._offsets: dict[tuple[str, str], dict[int, int]] = {}
        self._listed_s, self._counted = 0.0, 0
        self._fetches: deque[int | None] = deque([None], maxlen=2)
        self._others: set[str] = set()
        with suppress(KafkaChaosError):
            self._others = set(group_ids(access))

    def sample(self, count_requests: Callable[[], Mapping[str, int]]) -> None:
        """Journal the offsets that have changed. A broker that does not respond is skipped.

        `count_requests` returns the numbers of the program's requests by API.
        """
        if not self._offsets or time.monotonic() > self._listed_s + _LIST_EVERY_S:
            self.list_groups()
        if self._spec.input == FEED:
            self._count_commits(count_requests())
            return
        began_s, is_complete = time.monotonic(), len(self.groups) <= MAX_GROUPS
        changed = list[tuple[Place, int]]()
        for group, topic in product(self.groups[:MAX_GROUPS], self._spec.inputs):
            offsets = self._admin.group_offsets(
                group, topic, range(self._spec.partitions), timeout_s=_REQUEST_S
            )
            before = self._offsets.get((group, topic), {})
            is_complete &= bool(offsets or not before)
            if offsets and offsets != before:
                self._offsets[group, topic] = offsets
                now_ns, other = time.monotonic_ns(), None if topic == self._spec.input else topic
                self._record(AppCommits(time_ns=now_ns, group=group, offsets=offsets, topic=other))
                changed += [((topic, n), now_ns) for n, _ in offsets.items() - before.items()]
        self._complete_s = began_s if is_complete else self._complete_s
        # The older count is from before the previous sample, which lacked these commits.
        fetches = self._fetches[0], count_requests().get("OffsetFetch", 0)
        for place, time_ns in changed:
            self.rhythm.note(place, time_ns, fetches)
        self._fetches += [fetches[1]] if is_complete else []
        if len(self.groups) > MAX_GROUPS:
            # The commits of the newer groups are not seen.
            self.rhythm.forget()

    def _count_commits(self, requests: Mapping[str, int]) -> None:
        """The topics behind a feed are not known, so one commit of each instance makes a round."""
        commits = sum(requests.get(api, 0) for api in ("OffsetCommit", "TxnOffsetCommit"))
        fetches = self._fetches[0], requests.get("OffsetFetch", 0)
        if commits >= self._counted + self._spec.instances:
            self._counted = commits
            self.rhythm.note((FEED, -1), time.monotonic_ns(), fetches)
        self._fetches.append(fetches[1])

    def is_current(self) -> bool:
        """Return whether the offsets of every group have just been read."""
        return time.monotonic() < self._complete_s + _LIST_EVERY_S

    def list_groups(self) -> None:
        self._listed_s = time.monotonic()
        with suppress(KafkaChaosError):
            new = sorted(set(group_ids(self._access)).difference(self._others, self.groups))
            self.groups = [*self.groups, *filter(self._may_be_own, new)]

    def may_get_again(self, place: Place, offset: int | None) -> bool:
        """Return whether the program has a group, and has not committed past an input."""
        topic, partition = place
        committed = (self._offsets.get((g, topic), {}).get(partition, -1) for g in self.groups)
        return offset is not None and bool(self.groups) and max(committed) <= offset

    @property
    def committing(self) -> list[str]:
        """The groups that have committed an offset of the input topic."""
        return [group for group, topic in self._offsets if topic == self._spec.input]

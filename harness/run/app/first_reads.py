"""Tells when a program without any input has chosen the offsets at which it starts.

One that starts at the end of its topics would skip the inputs that were sent before that.
"""

import math
import time
from itertools import product

from harness.core.app.model import AppSpec
from harness.run.app.traffic import TrafficWatch

_PARTLY_S = 10.0
"""The wait after some request for an input. Spark only lists offsets until there is a record."""
_SILENT_SHARE = 2 / 3
"""The wait without any sign, as a share of --app-ready-within."""
_REBALANCE_S = 3.5
"""Above the default heartbeat interval, within which the other members learn of a new one."""


class FirstReads:
    """Follows the requests from now on."""

    def __init__(self, spec: AppSpec, watch: TrafficWatch) -> None:
        self._spec, self._watch = spec, watch
        self._before = self._counts()
        self._begin_s, self._sign_s = time.monotonic(), math.inf
        self._joins, self._joined_s = watch.sample().requests.get("JoinGroup", 0), -math.inf

    def has_begun(self) -> bool:
        """Return whether it fetches every input partition, or no longer seems about to."""
        now_s, counts, traffic = time.monotonic(), self._counts(), self._watch.sample()
        new = {place for place, count in counts.items() if count > self._before.get(place, 0)}
        if (joins := traffic.requests.get("JoinGroup", 0)) != self._joins:
            self._joins, self._joined_s = joins, now_s
        if new or "ShareFetch" in traffic.requests:
            self._sign_s = min(self._sign_s, now_s)
        places = product(["Fetch"], self._spec.inputs, range(self._spec.partitions))
        limit_s = _SILENT_SHARE * self._spec.ready_within_s
        return new >= set(places) or now_s >= min(self._sign_s + _PARTLY_S, self._begin_s + limit_s)

    def is_settled(self) -> bool:
        """Also wait for the other instances: until a commit, a rebalance resets the offsets."""
        now_s = time.monotonic()
        late_s = 1 + min(self._sign_s - self._begin_s, _PARTLY_S) / 2
        is_calm = now_s >= max(self._sign_s + late_s, self._joined_s + _REBALANCE_S)
        has_no_sign = self.has_begun() and self._sign_s == math.inf
        return has_no_sign or (self.has_begun() and (is_calm or self._spec.instances == 1))

    def _counts(self) -> dict[tuple[str, str, int], int]:
        return {
            (api, topic, partition): count
            for topic in self._spec.inputs
            for (api, partition), count in self._watch.reads_of(topic).items()
        }

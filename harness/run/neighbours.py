"""What runs that share a cluster and a machine know of each other."""

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from harness.run.client_tasks import ClientSample

_FEWEST_PEERS = 5


@dataclass(frozen=True, slots=True)
class _Peer:
    done: object
    since_s: float


@dataclass(slots=True)
class Neighbours:
    """`disturbed_ns` returns when a fault that hits all the runs was last active."""

    disturbed_ns: Callable[[], int] = lambda: 0
    suspects: set[object] = field(default_factory=set)
    """The runs with a client that has lately made no progress."""
    _peers: dict[object, dict[int, _Peer]] = field(default_factory=dict)

    def note(self, run: object, clients: Sequence[ClientSample], *, is_suspect: bool) -> None:
        known, now_s, peers = self._peers.get(run, {}), time.monotonic(), {}
        for client in clients:
            done = client.counts.get("ok"), client.counts.get("polled")
            earlier = known.get(client.process)
            peers[client.process] = (
                earlier if earlier and earlier.done == done else _Peer(done, now_s)
            )
        self._peers[run] = peers
        (self.suspects.add if is_suspect else self.suspects.discard)(run)

    def forget(self, run: object) -> None:
        self._peers.pop(run, None)
        self.suspects.discard(run)

    def working_share(self, run: object, within_s: float) -> float | None:
        """Return the share of the other runs' clients that did work so lately; None if few."""
        others = (own for key, own in list(self._peers.items()) if key is not run)
        ages_s = [time.monotonic() - peer.since_s for own in others for peer in own.values()]
        if len(ages_s) < _FEWEST_PEERS:
            return None
        return round(sum(age_s <= within_s for age_s in ages_s) / len(ages_s), 2)

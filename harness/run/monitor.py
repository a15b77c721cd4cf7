"""Records the leader and ISR of each partition during a run."""

import time
from collections.abc import Mapping, Sequence
from dataclasses import replace

from harness.cluster.protocol.metadata import MetadataSource
from harness.core.view import PartitionState
from harness.journals.internal_topics import INTERNAL_TOPICS
from harness.journals.run_dir import Journal
from harness.journals.timeline import PolledState
from harness.run.watcher import Watcher

_EVERY_S = 0.25


class Monitor:
    """Writes a line to timeline.jsonl for each new leader, ISR or assignment in the metadata.

    A time is when the change was observed: up to 0.25 s late, or more while no broker responds. If
    the source versions its states, each line also records until when the previous state is known
    to have held, and each partition's last state is written again at the end.

    Args:
        source: must not be shared, so that a blocked request here does not delay a fault.
        internal_journal: receives the same lines for the internal topics. None under KRaft, where
            the metadata log has their history.
    """

    def __init__(
        self,
        source: MetadataSource,
        topics: Sequence[str],
        journal: Journal[PolledState],
        internal_journal: Journal[PolledState] | None = None,
    ) -> None:
        self._source = source
        self._topics = frozenset(topics)
        self._journals = dict.fromkeys(topics, journal)
        if internal_journal is not None:
            self._journals |= dict.fromkeys(INTERNAL_TOPICS, internal_journal)
        self.watcher = Watcher(
            "monitor", self._poll, every_s=_EVERY_S, at_end=self._write_final_states
        )
        self._known: dict[tuple[str, int], PartitionState] = {}
        # The start of the latest request that still returned the known state.
        self._held_ns: dict[tuple[str, int], int] = {}

    @property
    def states(self) -> Mapping[tuple[str, int], PartitionState]:
        # Copied first, because the monitor's thread adds entries.
        return {key: state for key, state in dict(self._known).items() if key[0] in self._topics}

    def _write_final_states(self) -> None:
        for key, state in self._known.items():
            if state.version is not None:
                self._write(key, state, asked_ns=self._held_ns[key])

    def _poll(self) -> None:
        asked_ns = time.monotonic_ns()
        for key, state in self._source.partitions(timeout_s=1.0).items():
            if key[0] not in self._journals:
                continue
            known = self._known.get(key)
            if known is None or _identity(known) != _identity(state):
                self._write(key, state, asked_ns=asked_ns)
                self._known[key] = state
            self._held_ns[key] = asked_ns

    def _write(self, key: tuple[str, int], state: PartitionState, *, asked_ns: int) -> None:
        line = PolledState(
            time_ns=time.monotonic_ns(),
            topic=key[0],
            partition=key[1],
            leader=state.leader,
            isr=tuple(sorted(state.isr)),
            replicas=tuple(state.replicas),
        )
        if state.version is not None:
            line = replace(
                line,
                version=state.version,
                leader_epoch=state.leader_epoch,
                asked_ns=asked_ns,
                held_ns=self._held_ns.get(key),
            )
        self._journals[key[0]].append(line)


def _identity(state: PartitionState) -> tuple[object, ...]:
    return (state.leader, frozenset(state.isr), state.replicas, state.leader_epoch, state.version)

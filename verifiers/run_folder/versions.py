"""Each node's Kafka version over time, from the evidence of an upgrade."""

from collections.abc import Mapping
from dataclasses import dataclass

from harness.core.builds.upgrade_paths import INSTALLED_VERSION, PROTOCOL_VERSION, protocol_of
from harness.journals.faults import RecordedFault
from verifiers.run_folder.folder import RunInput


@dataclass(frozen=True, slots=True, kw_only=True)
class VersionHistory:
    """The versions of a run, which has at most one upgrade. Times are on the monotonic clock.

    Attributes:
        old_protocol: `old`, or the earlier release whose feature levels it was formatted with.
        restarts: by node id, the restart that switched the node to `new`.
        upgraded_ns: when the last broker was back on `new`; None if one never was.
        finalized_ns: when the protocol and all features of `new` were in effect; None if never.
    """

    old: str
    new: str
    restarts: Mapping[int, RecordedFault]
    upgraded_ns: int | None
    finalized_ns: int | None
    old_protocol: str

    def of_node(self, node: int, at_ns: int | None) -> str:
        restart = self.restarts.get(node)
        return self._at(at_ns, since_ns=restart.injected_ns if restart else None)

    def oldest(self, at_ns: int | None) -> str:
        """Return the oldest version of any broker at a time; None means an unknown time."""
        return self._at(at_ns, since_ns=self.upgraded_ns)

    def running(self, at_ns: int | None) -> str:
        """Return the versions of the nodes at a time, such as "4.3.1 and 4.4.0"."""
        if at_ns is not None and self.upgraded_ns is not None and self.upgraded_ns <= at_ns:
            return self.new
        is_old = at_ns is not None and all(
            self.of_node(n, at_ns) == self.old for n in self.restarts
        )
        return self.old if is_old else f"{self.old} and {self.new}"

    def protocol(self, at_ns: int | None) -> str:
        version = self._at(at_ns, since_ns=self.finalized_ns)
        return self.old_protocol if version == self.old else version

    def _at(self, at_ns: int | None, *, since_ns: int | None) -> str:
        return self.old if at_ns is None or since_ns is None or at_ns < since_ns else self.new


def version_history(run: RunInput) -> VersionHistory:
    new, restarts, finalized = run.kafka, dict[int, RecordedFault](), list[int]()
    for fault in run.decided_faults:
        installed = fault.details("inject").get(INSTALLED_VERSION)
        if isinstance(installed, Mapping):
            for node in fault.victims:
                new = str(installed.get(str(node), new))
                restarts.setdefault(node, fault)
        if fault.healed_ns is not None and PROTOCOL_VERSION in fault.details("heal"):
            finalized.append(fault.healed_ns)
    brokers = run.info.cluster.broker_ids
    healed = [restarts[node].healed_ns if node in restarts else None for node in brokers]
    return VersionHistory(
        old=run.kafka,
        old_protocol=protocol_of(run.kafka, dict(run.info.cluster.features)),
        new=new,
        restarts=restarts,
        upgraded_ns=None if None in healed else max(filter(None, healed), default=None),
        finalized_ns=min(finalized, default=None),
    )

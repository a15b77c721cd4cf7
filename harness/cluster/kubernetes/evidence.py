"""Collects the clocks, exits, logs and segments of the pods, without anything of other topics."""

import tempfile
import time
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from harness.cluster.evidence.other_entries import without_other_entries
from harness.cluster.evidence.other_records import (
    own_checkpoints,
    write_own_metadata,
    write_own_transactions,
)
from harness.cluster.evidence.segments import (
    BrokerDisk,
    copy_metadata,
    copy_replicas,
    copy_transactions,
)
from harness.cluster.kubernetes.discovery import FoundCluster
from harness.cluster.kubernetes.node_clocks import MAX_SKEW_S, NodeClocks
from harness.cluster.kubernetes.node_log import NodeLog
from harness.cluster.kubernetes.node_shell import NodeShell
from harness.cluster.kubernetes.pod_watch import ContainerExit, PodWatch
from harness.cluster.protocol.quorum import QuorumState
from harness.core.errors import ClusterBroken
from harness.journals.processes import (
    PROCESSES,
    ContainerState,
    NodeProcesses,
    Processes,
    ProcessExit,
)
from harness.journals.quorum import QUORUM, Quorum, VoterState
from harness.journals.run_dir import RunDir
from harness.journals.run_info import read_info
from harness.journals.samples import ClockSample
from harness.provision.programs import in_parallel


class PodEvidence:
    """Follows the logs from its creation on. `private` is a folder outside the run folder.

    Attributes:
        first_offset: the end of the metadata log before the run's first topic.
    """

    def __init__(
        self, found: FoundCluster, watch: PodWatch, shells: Mapping[int, NodeShell], private: Path
    ) -> None:
        self.first_offset = 0
        self._nodes = {each.node.node_id: each for each in found.nodes}
        self._watch, self._shells, self._private = watch, shells, private
        self._clocks = NodeClocks()
        self._logs: dict[int, NodeLog] = {}
        self._problems: list[str] = []

    def start(self) -> None:
        """Raise ClusterBroken unless every clock and every log can be read."""
        for node_id, shell in self._shells.items():
            self._clocks.add(node_id, shell.call("wall_clock"))
            self._logs[node_id] = NodeLog(self._nodes[node_id], self._watch)
        self.sample_clock()
        for problem in self.problems():
            raise ClusterBroken(problem)

    def close(self) -> None:
        for each in self._logs.values():
            each.close()

    def problems(self) -> list[str]:
        """Return why the evidence is incomplete."""
        skew = (
            f"The clocks of the Kubernetes nodes differ by {self._clocks.skew_s:.1f} s, so their "
            "events cannot be put in order: synchronise them."
        )
        return [*self._problems, *[skew] * (self._clocks.skew_s > MAX_SKEW_S)]

    def sample_clock(self) -> ClockSample:
        for node_id, shell in self._shells.items():
            if self._watch.running_container(node_id):
                # Its last reading still holds.
                with suppress(ClusterBroken):
                    self._clocks.add(node_id, shell.call("wall_clock"))
        return self._clocks.sample()

    def save_processes(self, run: Path) -> None:
        asked_ns, clock = time.monotonic_ns(), self._clocks.sample()

        def exit_record(end: ContainerExit) -> ProcessExit:
            from_ns = self._watch.deleted_ns(end.pod_uid) or end.seen_ns
            if end.finished_s:
                from_ns = clock.asked_ns + round(end.finished_s * 1e9) - clock.host_ns
            return ProcessExit(
                status=end.status,
                from_ns=min(from_ns, end.seen_ns),
                to_ns=end.seen_ns,
                is_deleted=end.is_deleted,
            )

        nodes = []
        for node_id, each in self._nodes.items():
            pod, is_running = self._watch.pod(node_id), bool(self._watch.running_container(node_id))
            exits = list(map(exit_record, self._watch.exits(node_id)))
            if pod and is_running and (since_ns := self._watch.deleted_ns(pod.uid)):
                # It is still shutting down.
                exits.append(
                    ProcessExit(status=0, from_ns=since_ns, to_ns=asked_ns, is_deleted=True)
                )
            nodes.append(
                NodeProcesses(
                    node=node_id,
                    service=each.node.service,
                    kind=each.node.kind,
                    running=is_running,
                    exits=tuple(exits),
                    container=ContainerState(running=is_running, error=pod.problem if pod else ""),
                )
            )
        document = Processes(asked_ns=asked_ns, answered_ns=time.monotonic_ns(), nodes=tuple(nodes))
        PROCESSES.write(run, document)

    def copy_logs(
        self,
        run: Path,
        topics: Mapping[str, int],
        own: Collection[str],
        quorum: QuorumState | None,
        *,
        limit_bytes: int,
    ) -> set[str]:
        """Copy the replicas of `topics`, and what Kafka's own logs have about the `own` topics.

        `quorum` was read before. Returns the names of the other topics in the metadata log.
        """
        folder = run / "cluster"
        disks = {
            node_id: BrokerDisk(
                node_id=node_id,
                service=each.node.service,
                stream=each.container.stream,
                log_dirs=each.node.log_dirs,
                edit_checkpoint=partial(own_checkpoints, topics),
            )
            for node_id, each in self._nodes.items()
        }
        brokers = [disks[n] for n, each in self._nodes.items() if each.node.kind == "broker"]
        with tempfile.TemporaryDirectory(dir=self._private) as name:
            whole = Path(name)
            states = copy_transactions(brokers, whole)
            write_own_transactions(whole, folder, topics)
            copy_replicas(brokers, topics, folder, limit_bytes=limit_bytes, transactions=states)
            self._save_voters(run, quorum)
            nodes = [
                replace(d, log_dirs=(str(self._nodes[n].node.data),)) for n, d in disks.items()
            ]
            in_parallel([partial(copy_metadata, [n], whole, self.first_offset) for n in nodes])
            return write_own_metadata(whole, folder, own)

    def _save_voters(self, run: Path, quorum: QuorumState | None) -> None:
        """Below the leader's high watermark, whatever a voter has fetched is committed."""
        voters = []
        for node_id, each in self._nodes.items():
            voter = VoterState(
                node=node_id,
                service=each.node.service,
                high_watermark=None,
                why="the quorum had no leader at the end",
            )
            if quorum and node_id in quorum.log_ends:
                end = max(0, min(quorum.high_watermark, quorum.log_ends[node_id]))
                voter = replace(voter, high_watermark=end, why=None)
            if each.is_voter and (quorum is None or voter.why is None):
                voters.append(voter)
        if len(voters) > 1:
            QUORUM.write(run, Quorum(voters=tuple(voters)))

    def save_server_logs(self, run: Path, own: Collection[str], others: Collection[str]) -> None:
        run_id = (run / "run.json").is_file() and read_info(RunDir(run)).run_id
        for node_id, followed in self._logs.items():
            pod = self._nodes[node_id].node.service
            (run / "cluster" / pod).mkdir(parents=True, exist_ok=True)
            with (run / "cluster" / pod / "server.log").open("w", encoding="utf-8") as file:
                lines = (line.decode(errors="replace") for line in followed.finish())
                file.writelines(
                    without_other_entries(lines, own=own, others=others, run_id=run_id or "")
                )
            if not followed.is_complete:
                self._problems.append(f"A part of the log of pod {pod} could not be read.")

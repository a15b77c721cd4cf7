"""Consumer groups for claim scripts, whose members can be killed at an exact step."""

import secrets
from collections.abc import Callable, Mapping
from dataclasses import asdict, dataclass
from typing import Any, Literal, cast

from harness.cluster.docker.docker_cluster import DockerCluster
from harness.cluster.docker.run_container import RunContainer
from harness.cluster.node import REPLICATION_PORT
from harness.core.cluster import Broker
from harness.core.coordinators import OFFSETS_TOPIC, coordinating_partition
from harness.core.errors import ClusterBroken, PreconditionUnmet, WaitTimeout
from harness.core.version import numbers
from harness.core.wait import wait_until
from harness.journals.lab import LabNote, MemberNote
from harness.journals.run_info import ClientInfo, add_client
from harness.run.client_process import ClientProcess
from harness.run.context import RunContext
from kafka_chaos.lab.clients import WAIT_S, await_precondition, start_client
from workloads.clients.client_config import Config
from workloads.clients.group_config import SESSION_MS, member_config
from workloads.send_poll import FIRST_SUBSCRIBER

_COMMITTED_POLL_S = 0.1
_STOP_S = 20.0

LONG_SESSION_MS = 45_000
"""The session timeout of members that must stay in the group even on a busy machine."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Hold:
    """Pause a member before its `count`-th "processing" of a record or "commit", counted from 1."""

    before: str
    count: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Held:
    """The state of a member that reached its `Hold`. Records are (partition, offset) pairs.

    `unprocessed` were polled but not processed. `uncommitted` were processed but are not covered
    by an acknowledged commit.
    """

    processed: int
    unprocessed: frozenset[tuple[int, int]] = frozenset()
    uncommitted: frozenset[tuple[int, int]] = frozenset()


class GroupMember:
    """A group member in a separate process.

    Its counters lag slightly. Waits raise PreconditionUnmet when they time out.
    """

    def __init__(self, client: ClientProcess, group: str, note: Callable[[LabNote], None]) -> None:
        self._client = client
        self._group = group
        self._note = note

    @property
    def processed(self) -> int:
        return int(self._client.counts.get("processed", 0))

    @property
    def commits(self) -> int:
        """The number of acknowledged commits, counted per partition."""
        return int(self._client.counts.get("commits", 0))

    @property
    def rebalances(self) -> int:
        """The number of times that partitions were assigned or revoked."""
        return int(self._client.counts.get("rebalances", 0))

    def await_processed(self, count: int, *, timeout_s: float = WAIT_S) -> None:
        self._await(lambda: self.processed >= count, f"{count} records processed", timeout_s)

    def await_held(self, *, timeout_s: float = WAIT_S) -> Held:
        """Wait until the member reaches its `Hold`."""
        reply = self._command({"do": "held"}, timeout_s)
        return Held(
            processed=reply["processed"],
            unprocessed=_records(reply.get("unprocessed", [])),
            uncommitted=_records(reply.get("uncommitted", [])),
        )

    def hold(self, hold: Hold) -> None:
        """Set a `Hold`, counted from now, and wait for the member to confirm it."""
        self._command({"do": "hold", **asdict(hold)})

    def go(self) -> None:
        """Resume after a `Hold`."""
        self._command({"do": "go"})

    def await_told(self, *, timeout_s: float = WAIT_S) -> None:
        """Wait until the member has fetched the group's committed offsets."""
        self._await(
            lambda: self._client.counts.get("fetched", 0) > 0, "an offset fetched", timeout_s
        )

    def await_assigned(self, *, timeout_s: float = WAIT_S) -> None:
        self._await(lambda: self.rebalances > 0, "partitions assigned", timeout_s)

    def kill(self) -> None:
        """SIGKILL the member. It neither commits nor leaves, so its session must expire."""
        self._note_event("killed")
        self._client.kill()

    def stop(self, *, timeout_s: float = _STOP_S) -> None:
        """Let the member finish its current poll, commit, and leave the group."""
        self._note_event("stopped")
        self._client.ask_to_stop()
        if not self._client.await_end(timeout_s=timeout_s):
            raise PreconditionUnmet(f"a member of {self._group} did not exit in {timeout_s:g} s")

    def _note_event(self, what: Literal["killed", "stopped"]) -> None:
        process = self._client.spec.process
        self._note(MemberNote(event=what, group=self._group, process=process))

    def _command(self, what: Mapping[str, Any], timeout_s: float = WAIT_S) -> dict[str, Any]:
        order = self._client.order(what)
        awaited = f"the reply to {what['do']!r}"
        self._await(lambda: self._client.reply(order) is not None, awaited, timeout_s)
        return self._client.reply(order) or {}

    def _await(self, condition: Callable[[], object], what: str, timeout_s: float = WAIT_S) -> None:
        def ready() -> object:
            if failure := self._client.failure():
                raise ClusterBroken(failure)
            return condition()

        what = f"{what}, by a member of {self._group}"
        await_precondition(ready, what=what, timeout_s=timeout_s)


class JavaMember(GroupMember):
    """Kafka's VerifiableConsumer, running in a broker's container."""

    def __init__(
        self,
        client: ClientProcess,
        group: str,
        note: Callable[[LabNote], None],
        *,
        container: RunContainer,
        pid_file: str,
    ) -> None:
        super().__init__(client, group, note)
        self._container = container
        self._pid_file = pid_file
        self._processed: int | None = None

    @property
    def processed(self) -> int:
        """The number of records printed; exact after `kill`."""
        return super().processed if self._processed is None else self._processed

    def kill(self) -> None:
        """SIGKILL the JVM, and wait until all of its output is recorded.

        Raises PreconditionUnmet unless it was part-way through the records of a poll.
        """
        self._note_event("killed")
        # Detached, because the engine may not report this command's exit until the member's
        # pending output has been read, which happens later.
        self._container.run_detached(["sh", "-c", f"kill -9 $(cat {self._pid_file})"])
        try:
            wait_until(
                lambda: "VerifiableConsumer" not in " ".join(self._container.command_lines()),
                timeout_s=20,
                what="the Java member to die",
            )
        except WaitTimeout as error:
            raise PreconditionUnmet(str(error)) from error
        reply = self._command({"do": "go"})
        self._processed = int(reply["processed"])
        if not reply["in_poll"]:
            raise PreconditionUnmet("the Java member was not in the middle of a poll's records")


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class LabGroup:
    """A consumer group. `config` holds additional librdkafka settings for its members."""

    name: str
    context: RunContext
    settings: Mapping[str, Any]
    config: Config
    note: Callable[[LabNote], None]

    def join(self, *, hold: Hold | None = None, session_ms: int | None = None) -> GroupMember:
        """Start a member at the group's committed offsets, or at the beginning.

        `session_ms` must be None under KIP-848, where the broker sets the session timeout.
        """
        session: Config = {} if session_ms is None else {"session.timeout.ms": session_ms}
        settings = {
            "topic": self.context.topics[0],
            "interval_s": 0.2,
            "hold": asdict(hold) if hold else None,
            "config": member_config(self.name, self.config | session, isolation="read_uncommitted"),
            **self.settings,
        }
        return GroupMember(self._start("group_member", settings), self.name, self.note)

    def join_java(
        self, broker: Broker, *, stall_after: int | None = None, **config: object
    ) -> JavaMember:
        """Start Kafka's VerifiableConsumer as a member, in a broker's container.

        Its output is no longer read after `stall_after` records, which blocks it. Other keywords
        are consumer settings, with underscores for dots.
        """
        stem = f"/tmp/kafka-chaos-{secrets.token_hex(4)}"  # noqa: S108 (in the run's container)
        settings = {name.replace("_", "."): str(value) for name, value in config.items()}
        lines = "\\n".join(f"{name}={value}" for name, value in sorted(settings.items()))
        kafka = self.context.cluster.spec.kafka
        server = "--bootstrap-server" if numbers(kafka) >= (2, 5) else "--broker-list"
        command = (
            f"printf '{lines}\\n' >{stem}.properties; echo $$ >{stem}.pid; "
            "exec java -Xmx96m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC "
            "-cp '/opt/kafka/libs/*' org.apache.kafka.tools.VerifiableConsumer "
            f"{server} broker-{broker.node_id}:{REPLICATION_PORT} "
            f"--topic {self.context.topics[0]} "
            f"--group-id {self.name} --session-timeout {SESSION_MS} --reset-policy earliest "
            f"--enable-autocommit --verbose --consumer.config {stem}.properties"
        )
        container = cast("DockerCluster", self.context.cluster).container_of(broker)
        client = self._start(
            "verifiable_consumer",
            {
                "command": container.command(["sh", "-c", command]),
                "topic": self.context.topics[0],
                "group": self.name,
                "stall_after": stall_after,
                "interval_s": 0.2,
            },
        )
        return JavaMember(client, self.name, self.note, container=container, pid_file=f"{stem}.pid")

    def committed(self, partition: int = 0) -> int | None:
        """Return the committed offset; None if the coordinator returns none."""
        topic = self.context.topics[0]
        return self.context.cluster.admin.group_offsets(self.name, topic, [partition]).get(
            partition
        )

    def await_committed(
        self, offset: int, *, partition: int = 0, timeout_s: float = WAIT_S
    ) -> None:
        """Wait until the group has committed at least `offset`."""
        await_precondition(
            lambda: (self.committed(partition) or 0) >= offset,
            what=f"group {self.name} to commit {offset} of partition {partition}",
            timeout_s=timeout_s,
            interval_s=_COMMITTED_POLL_S,
        )

    def coordinator(self) -> Broker | None:
        """Return the broker that leads the group's partition of the offsets topic, if any does."""
        partitions = self.context.cluster.admin.partitions(OFFSETS_TOPIC)
        if not partitions:
            # Kafka creates it at the first request about a group.
            self.committed()
            return None
        number = coordinating_partition(self.name, len(partitions))
        leader = partitions[OFFSETS_TOPIC, number].leader
        return next((b for b in self.context.cluster.brokers if b.node_id == leader), None)

    def _start(self, module: str, settings: Mapping[str, Any]) -> ClientProcess:
        client = start_client(
            self.context, FIRST_SUBSCRIBER, f"workloads.clients.{module}", settings
        )
        # The checkers must know that rebalances can move this consumer's partitions.
        entry = ClientInfo(process=client.spec.process, role="consumer", mode="subscribe")
        add_client(self.context.run_dir, entry)
        return client


def _records(pairs: list[list[int]]) -> frozenset[tuple[int, int]]:
    return frozenset((partition, offset) for partition, offset in pairs)

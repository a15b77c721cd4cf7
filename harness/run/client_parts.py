"""What a scenario's run waits for in its own producers and consumers."""

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from harness.core.errors import WaitTimeout
from harness.core.wait import occurs, wait_until
from harness.core.workload import Grouped
from harness.core.workload_hooks import workload_hooks
from harness.run.backlog import await_appended
from harness.run.churn import Churn
from harness.run.client_process import ClientProcess
from harness.run.context import RunContext
from harness.run.group_progress import GroupProgress
from harness.run.parts import RunPart
from harness.run.progress_watch import ProgressWatch

_WORKING_S = 120.0
"""Timeout for a healed cluster to serve every producer again.

After a coordinator change, a transactional producer abandons its request and restarts only after
Kafka's default transaction timeout of 60 s.
"""
_READ_S = 60.0
"""Timeout for consumers to read the remaining records, including a rebalance."""
_MIN_READ_FRACTION = 0.95
"""Below 1, because a log can end in control or aborted records that consumers never receive.

It is stricter than the verifier's readers-read rule, so a run that reaches it passes that rule.
"""
_SHORT_LOG = 100
"""In a shorter log, control and aborted records can be the majority."""
_MIN_TOTAL_READ_FRACTION = 0.9
"""Over all logs, including short ones. The same as in the readers-read rule."""
_POLL_S = 0.5
_CATCH_UP_S = 300.0
"""Timeout for a consumer group to process the remaining records."""


@dataclass(frozen=True)
class Producers(RunPart):
    """The producers of any workload. `are_acknowledged` is False with acks=0."""

    context: RunContext
    are_acknowledged: bool = True

    def await_working(self) -> bool:
        """Wait until every producer receives a new acknowledgement; return False on timeout.

        Without this evidence that the cluster works again, the verdict is UNKNOWN.
        """
        context = self.context
        if context.ended_early:
            return True
        healed_ns = time.monotonic_ns()
        before: dict[int, int] = {}

        def is_served(client: ClientProcess) -> bool:
            if not client.is_running:
                return True
            counts: Mapping[str, int] = client.counts
            # Counters reported before healing may omit earlier acknowledgements.
            return counts.get("t_ns", 0) > healed_ns and (
                counts["ok"] > before.setdefault(client.spec.process, counts["ok"])
            )

        producers = [client for client in context.clients if client.spec.role == "producer"]
        try:
            # A list, not a generator: every producer's baseline must be set on the first poll.
            wait_until(
                lambda: all([is_served(client) for client in producers]),
                timeout_s=min(_WORKING_S, context.wait_limit_s),
                stop=context.stop,
                what="an acknowledgement for every producer after the last healing",
            )
        except WaitTimeout as error:
            context.progress.say(str(error))
            return False
        return True

    def after_load(self) -> None:
        if not self.are_acknowledged:
            await_appended(self.context)


@dataclass(frozen=True)
class WatchedClients(RunPart):
    """Lets each client show that it works or is stuck, for as long as the load runs."""

    context: RunContext
    watch: ProgressWatch

    def await_pause(self, limit_s: float) -> None:
        self.watch.await_pause(limit_s)

    def await_progress(self, *, is_served: bool) -> None:
        del is_served
        if not self.context.ended_early:
            self.watch.await_progress()

    def after_load(self) -> None:
        self.watch.close()


class Consumers(RunPart):
    """The consumers of a workload that makes no membership changes."""

    def __init__(self, context: RunContext) -> None:
        self.context = context
        self._has_read_all: Callable[[], bool] = lambda: False

    def catch_up(self) -> None:
        """Wait until the consumers are near the end of every log, or until the timeout.

        Otherwise a consumer could be stopped during a rebalance, with records still unread.
        """
        context = self.context
        ends = {topic: context.cluster.log_ends(topic) for topic in context.topics}
        readers: dict[str, list[ClientProcess]] = {}
        for client in context.clients:
            # A consumer that pauses is meant to fall behind.
            is_slow = client.spec.settings.get("pause_s")
            if client.spec.role == "consumer" and client.is_running and not is_slow:
                # A group counts as one reader. Custom clients may not have these settings.
                group = client.spec.settings.get("config", {}).get("group.id")
                readers.setdefault(str(group or client.spec.process), []).append(client)

        def has_read(
            members: Sequence[ClientProcess], fraction: float = _MIN_TOTAL_READ_FRACTION
        ) -> bool:
            settings = members[0].spec.settings
            topic = str(settings.get("topic", ""))
            known = ends.get(topic, {})
            polled = [client.counts.get("last_polled", {}) for client in members]
            read = length = 0
            for number in settings.get("partitions", known):
                end, partition = known.get(number, 0), f"{topic}-{number}"
                position = 1 + max(last.get(partition, -1) for last in polled)
                if end >= _SHORT_LOG and position < _MIN_READ_FRACTION * end:
                    return False
                read, length = read + min(position, end), length + end
            return read >= fraction * length

        consumers = sum(client.spec.role == "consumer" for client in context.clients)
        has_ends = all(len(ends[topic]) == context.cluster.partition_count(topic) for topic in ends)
        followed = [
            c for own in readers.values() for c in own if c.spec.settings.get("topic") in ends
        ]
        if has_ends and len(followed) == consumers:
            self._has_read_all = lambda: all(has_read(own, 1.0) for own in readers.values())

        def is_read() -> bool:
            context.report_counts()
            return all(map(has_read, readers.values()))

        occurs(
            is_read,
            timeout_s=_READ_S,
            stop=context.stop,
            interval_s=_POLL_S,
            what="consumers to reach the end of the logs",
        )

    def has_read_all(self) -> bool:
        return self._has_read_all()


@dataclass(frozen=True)
class Group(RunPart):
    """A group whose members change. Without `progress`, it is followed by its committed offsets."""

    context: RunContext
    workload: Grouped
    churn: Churn
    progress: GroupProgress | None

    def await_working(self) -> bool:
        """Keep the load on until the group has committed in every partition, or is stuck.

        A member that starts at the end of a partition commits nothing until it gets another record.
        """
        context, workload = self.context, self.workload
        if workload_hooks(workload).group_reset != "latest":
            return True
        admin, topic = context.cluster.admin, workload.topic

        def has_all_commits() -> bool:
            partitions = sorted(number for _, number in admin.partitions(topic))
            committed = admin.group_offsets(workload.group, topic, partitions)
            return bool(partitions) and all(committed.get(number, 0) > 0 for number in partitions)

        occurs(
            has_all_commits,
            timeout_s=workload.stuck_after_s,
            interval_s=_POLL_S,
            stop=context.stop,
            what="the group's first commit in every partition",
        )
        return True

    def catch_up(self) -> None:
        self.churn.catch_up(limit_s=_CATCH_UP_S, progress=self.progress)

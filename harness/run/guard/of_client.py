"""The guard of `--client-cmd`, which is meant to use the run's cluster and no other."""

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager

import psutil

from harness.cluster.kafka_cluster import KafkaCluster
from harness.core.errors import UsageError
from harness.core.support.progress import Say
from harness.host.environment import overridden
from harness.processes.guarded import why_no_guard
from harness.processes.launchers import launchers_in, privileged_in
from harness.run.guard.addresses import LOCALHOST, listening_ports
from harness.run.guard.of_cluster import rules_for
from harness.run.guard.rules import ConnectionRules
from harness.run.guard.server import Guard

_ADVICE = "It must use the bootstrap.servers of its `open` request."


def guard_client(
    command: str, cluster: KafkaCluster, give_up: Callable[[UsageError], None], say: Say
) -> Guard:
    """Return the guard. It has no variables if the command must run without it."""
    rules = rules_for(cluster, _ADVICE)
    if cluster.entrance is None:
        # A broker may join, or come back at another address.
        rules.permitted = lambda: cluster.admin.addresses().values()
    return _guard(command, rules, give_up, say)


@contextmanager
def guarded_check(command: str, say: Say) -> Iterator[None]:
    """Guard the clients that this process starts against a mock cluster of its own.

    Raises UsageError at the end if a connection was refused.
    """
    refusals: list[UsageError] = []
    rules = ConnectionRules(
        brokers=lambda: [(LOCALHOST, port) for port in listening_ports(psutil.Process())],
        advice=_ADVICE,
    )
    with (
        closing(_guard(command, rules, refusals.append, say)) as guard,
        overridden(guard.variables),
    ):
        yield
    if refusals:
        raise refusals[0]


def _guard(
    command: str, rules: ConnectionRules, give_up: Callable[[UsageError], None], say: Say
) -> Guard:
    guard = Guard(rules, give_up)
    privileged = privileged_in(command)
    if privileged:
        guard.variables.clear()
    if program := privileged or next(iter(launchers_in(command)), None):
        say(f"--client-cmd is not guarded against connections to another Kafka: it runs {program}.")
    elif reason := why_no_guard():
        say(f"--client-cmd is not guarded against connections to another Kafka: {reason}.")
    return guard

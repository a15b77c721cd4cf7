"""The guard of `--client-cmd`, which is meant to use the run's cluster and no other."""

from collections.abc import Callable

from harness.cluster.kafka_cluster import KafkaCluster
from harness.core.errors import UsageError
from harness.core.support.progress import Say
from harness.processes.guarded import why_no_guard
from harness.processes.launchers import launchers_in, privileged_in
from harness.run.guard.of_cluster import rules_for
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
    guard = Guard(rules, give_up)
    privileged = privileged_in(command)
    if privileged:
        guard.variables.clear()
    if program := privileged or next(iter(launchers_in(command)), None):
        say(f"--client-cmd is not guarded against connections to another Kafka: it runs {program}.")
    elif reason := why_no_guard():
        say(f"--client-cmd is not guarded against connections to another Kafka: {reason}.")
    return guard

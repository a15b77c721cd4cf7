"""Measurements of Kafka's own TCP connections, which share no code with the faults' evidence."""

import time
from contextlib import closing

from harness.cluster.protocol.broker_socket import BrokerSocket
from tests.suites.witnesses import in_network_of, shell

CONNECT = """
import socket, sys, time
for _ in range(int(sys.argv[3])):
    begin = time.monotonic()
    try:
        socket.create_connection((sys.argv[1], int(sys.argv[2])), float(sys.argv[4])).close()
    except TimeoutError:
        continue
    print(time.monotonic() - begin)
"""


def handshakes_s(cluster, source, target, port, *, count=3, timeout_s=5.0):
    """Return the durations of the TCP handshakes between two nodes that completed in time."""
    (address,) = cluster.layout_of(target).addresses
    arguments = map(str, (address, port, count, timeout_s))
    printed = in_network_of(source, cluster, "python3", "-c", CONNECT, *arguments)
    return [float(line) for line in printed.split()]


def request_s(cluster, broker):
    """Return the fastest of three requests from this machine, on an established connection."""
    security = cluster.access.security()
    durations = []
    with closing(BrokerSocket(cluster.address_of(broker), security, timeout_s=20)) as connection:
        for _ in range(3):
            begin = time.monotonic()
            connection.send("ApiVersions", 0)
            durations.append(time.monotonic() - begin)
    return min(durations)


def network_state(cluster, node):
    """Return a node's packet filter rules, queues and devices."""
    return in_network_of(node, cluster, "sh", "-c", "iptables-save; tc qdisc; ip link")


def is_unimpaired(state):
    return not any(word in state for word in ("KC-", "clsact", "kc-in", "kc-out"))


def cpu_quota(container):
    """Return the microseconds per period that a container itself sees, in either cgroup version."""
    return shell(container, "cd /sys/fs/cgroup; cat cpu.max cpu/cpu.cfs_quota_us").stdout.split()[0]

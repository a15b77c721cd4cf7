"""Measure how long it takes to inject and to heal a fault.

Each figure times the whole call, so it is an upper bound: the effect precedes the response. The
ratio is that of the slowest signal or filter to a `docker exec` that does nothing.
"""

import argparse
import statistics
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from faults.gc_pause import logged_pauses_s, start_collections
from faults.support.checks import await_answers
from harness.cluster.docker.docker_cluster import DockerCluster
from harness.cluster.docker.launch import launch
from harness.core.cluster import Broker, Lease
from harness.core.deployment.spec import ClusterSpec
from harness.core.wait import wait_until
from harness.provision.programs import run
from tests.bench._goals import Goal, against_record, exit_code

PEER = "docker exec"
READY = "kafka-chaos-ready"


def main(arguments: list[str]) -> int:
    """Print the median and maximum of each operation; return 1 for a regression."""
    parser = argparse.ArgumentParser(prog="kafka-chaos bench faults")
    parser.add_argument(
        "--rounds", type=int, default=10, help="number of measurements of each operation"
    )
    options = parser.parse_args(arguments)
    with tempfile.TemporaryDirectory() as folder:
        cluster = launch(ClusterSpec(), run="bench-faults", folder=Path(folder), say=lambda _: None)
        try:
            return exit_code(_measure(cluster, options.rounds))
        finally:
            cluster.shut_down()


def _measure(cluster: DockerCluster, rounds: int) -> list[Goal]:
    victim, *rest = cluster.brokers
    pairs = [(victim, other) for other in rest]
    leases = iter(range(10**6))

    def leased() -> DockerCluster:
        lease = Lease(fault_id=f"b{next(leases)}", hold_s=3, limit_s=60)
        there = cluster.leased(lease)
        assert isinstance(there, DockerCluster)
        return there

    times: dict[str, list[float]] = {}

    def timed(name: str, call: Callable[[], object]) -> None:
        begin = time.monotonic()
        call()
        times.setdefault(name, []).append(time.monotonic() - begin)

    for _ in range(rounds):
        timed(PEER, lambda: run(["docker", "exec", victim.container, "true"], timeout_s=60))
        there = leased()
        timed("pause injected", lambda there=there: there.signal(victim, "SIGSTOP"))  # type: ignore[misc]
        timed("pause healed", lambda there=there: there.signal(victim, "SIGCONT"))  # type: ignore[misc]
        there = leased()
        timed("partition injected", lambda there=there: there.cut(pairs, listener="all"))  # type: ignore[misc]
        timed("partition healed", there.remove_filters)
    for _ in range(max(1, rounds // 3)):
        there = leased()
        timed("kill injected", lambda there=there: there.signal(victim, "SIGKILL"))  # type: ignore[misc]
        there.start(victim)
        await_answers(there, [victim], timeout_s=90)
    slowest_s = max(statistics.median(own) for name, own in times.items() if name != PEER)
    cluster.await_full_isr([READY], timeout_s=90)
    for _ in range(max(1, rounds // 3)):
        timed("first GC pause logged", lambda: _storm(leased(), victim))
    _report(times)
    return [
        against_record("faults", f"slowest / {PEER}", slowest_s / statistics.median(times[PEER]))
    ]


def _storm(there: DockerCluster, victim: Broker) -> None:
    start_collections(there, victim, duration_s=1.0)
    wait_until(
        lambda: logged_pauses_s(there, victim), timeout_s=10, interval_s=0.02, what="a first pause"
    )


def _report(times: dict[str, list[float]]) -> None:
    for name, seconds in times.items():
        median_ms, worst_ms = statistics.median(seconds) * 1000, max(seconds) * 1000
        print(f"{name:<22} median {median_ms:4.0f} ms, worst {worst_ms:4.0f} ms of {len(seconds)}")  # noqa: T201

"""Take a thread dump of a node, and find the threads in it that wait for locks."""

import re
import time
from collections.abc import Iterator
from dataclasses import replace

from harness.cluster.agent import Agent
from harness.cluster.node import Node
from harness.core.errors import ClusterBroken
from harness.core.kafka.stacks import KAFKA_PACKAGES
from harness.journals.threads import ThreadDump, WaitingThread

_DEADLOCK = "Found one Java-level deadlock:"
_DEADLOCK_STACKS = "Java stack information for the threads listed above:"
_THREAD = re.compile(r'^"(.*)"(.*\n(?:[ \t].*\n)*)', re.MULTILINE)
_NUMBER, _CPU = re.compile(r" #(\d+) "), re.compile(r" cpu=([\d.]+)ms ")
_FRAME = re.compile(r"^\tat (.*)", re.MULTILINE)
# An idle thread is parked too, but on a condition, a latch or a future.
_LOCK = re.compile(
    r"- waiting to lock <\w+> \(a (.+)\)|- parking to wait for +<\w+> \(a (.+Lock\$\w*Sync)\)"
)
_HOLDER = re.compile(r'which is held by "(.*)"')
_LIBRARIES = ("java.", "jdk.", "sun.", "scala.")


def take_dump(node: Node, container_pid: int, agent: Agent) -> tuple[ThreadDump, str]:
    """Return the record of a dump, and its text."""
    asked_ns = time.monotonic_ns()
    dump = ThreadDump(node=node.node_id, service=node.service, asked_ns=asked_ns, answered_ns=0)
    try:
        response = agent.ask("thread_dump", container_pid=container_pid)
    except ClusterBroken as error:
        return replace(dump, answered_ns=time.monotonic_ns(), why=str(error)), ""
    dump = replace(dump, answered_ns=time.monotonic_ns(), pid=response["pid"])
    text = f"{response['dump']}\n"
    threads, *deadlocks = text.split(_DEADLOCK)
    waiting = (each for each in _threads(threads) if each and _is_waiting_in_kafka(each))
    cycle = (each for deadlock in deadlocks for each in _cycle(deadlock))
    return replace(dump, waiting=tuple(waiting), cycle=tuple(cycle)), text


def _threads(text: str) -> Iterator[WaitingThread | None]:
    """Yield each thread; None for one that does not wait for a lock, or has a timeout."""
    for name, stack in _THREAD.findall(text):
        lock, number, cpu = (pattern.search(stack) for pattern in (_LOCK, _NUMBER, _CPU))
        if lock is None or "LockSupport.parkNanos" in stack:
            yield None
            continue
        yield WaitingThread(
            name=name,
            number=int(number[1]) if number else None,
            cpu_ms=float(cpu[1]) if cpu else None,
            lock=lock[1] or lock[2],
            frames=tuple(_FRAME.findall(stack)),
        )


def _is_waiting_in_kafka(thread: WaitingThread) -> bool:
    """Other code may wait for ever by design, as the acceptors of an embedded HTTP server do."""
    callers = (frame for frame in thread.frames if not frame.startswith(_LIBRARIES))
    return next(callers, "").startswith(KAFKA_PACKAGES)


def _cycle(deadlock: str) -> list[WaitingThread]:
    """Return the threads of a cycle; none if a timeout will break it.

    The JVM lists a chain of threads, each waiting for the next. Only its end need be a cycle.
    """
    chain, _, stacks = deadlock.partition(_DEADLOCK_STACKS)
    names, holders = [name for name, _ in _THREAD.findall(chain)], _HOLDER.findall(chain)
    first = max((n for n, name in enumerate(names[:-1]) if [name] == holders[-1:]), default=0)
    threads = list(_threads(stacks))[first:]
    return list(filter(None, threads)) if all(threads) else []

"""The deadlocks that a run's thread dumps show."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise
from operator import attrgetter
from typing import Any

from harness.core.kafka.stacks import kafka_methods
from harness.core.support.grouping import by_key
from harness.journals.faults import RecordedFault
from harness.journals.threads import BLOCKED_S, THREADS, ThreadDump, WaitingThread
from verifiers.run_folder.folder import RunInput

_Row = dict[str, Any]
_AGENTS = ("kafkachaos.", "org.jboss.byteman.", "org.jacoco.")
_MAX_METHODS = 8


def read_deadlocks(run: RunInput) -> list[_Row]:
    # A fault on any node can delay a request that is sent under a lock.
    faults = [f for f in run.decided_faults if f.victims and not f.traits.cuts_clients]
    taken = (dump for dump in THREADS.read(run.path) if dump.pid)
    rows = (_deadlock(own, faults) for own in by_key(taken, attrgetter("node", "pid")).values())
    return list(filter(None, rows))


def _deadlock(dumps: Sequence[ThreadDump], faults: Sequence[RecordedFault]) -> _Row | None:
    if with_cycle := [dump for dump in dumps if dump.cycle]:
        first, last = with_cycle[0], with_cycle[-1]
        frames = (frame for thread in last.cycle for frame in thread.frames)
        kind = "instrumented" if any(frame.startswith(_AGENTS) for frame in frames) else "cycle"
        return _row(kind, last, last.cycle, first.asked_ns, first.answered_ns)
    # Faults can explain a long wait, but only its end shows that it was no deadlock.
    unfinished = (wait for wait in _waits(dumps, ()) if wait[1] is dumps[-1])
    for kind, waits in (("blocked", _waits(dumps, faults)), ("unfinished", unfinished)):
        longest = max(waits, key=lambda wait: wait[1].asked_ns - wait[0], default=None)
        if longest and longest[1].asked_ns - longest[0] > BLOCKED_S * 1e9:
            from_ns, last, threads = longest
            return _row(kind, last, threads, from_ns, last.asked_ns)
    return None


def _waits(
    dumps: Sequence[ThreadDump], faults: Sequence[RecordedFault]
) -> Iterator[tuple[int, ThreadDump, list[WaitingThread]]]:
    """Yield since when, until which dump and which threads have not run, with no fault active."""
    since_ns: dict[WaitingThread, int] = {}
    for earlier, dump in pairwise(dumps):
        threads = dump.still_waiting(earlier)
        since_ns = {each.wait: since_ns.get(each.wait, earlier.answered_ns) for each in threads}
        if threads:
            healed_ns = (fault.end_ns for fault in faults if fault.decided_ns <= dump.asked_ns)
            yield max(min(since_ns.values()), max(healed_ns, default=0)), dump, threads


def _row(
    kind: str, dump: ThreadDump, threads: Iterable[WaitingThread], from_ns: int, to_ns: int
) -> _Row:
    by_stack = by_key(threads, lambda thread: kafka_methods(thread.frames)[:_MAX_METHODS])
    return {
        "topic": "",
        "kind": kind,
        "node": dump.node,
        "from_ns": from_ns,
        "to_ns": to_ns,
        "threads": ", ".join(thread.name for same in by_stack.values() for thread in same),
        "stacks": "; ".join(" < ".join(methods) for methods in by_stack),
        "dump": dump.text_file,
    }

"""Dumps the nodes' threads during a run, so that a later kill does not hide a deadlock."""

import threading
from collections.abc import Callable, Iterable
from pathlib import Path

from harness.core.wait import pause
from harness.journals.run_dir import write_atomically
from harness.journals.threads import BLOCKED_S, THREADS, ThreadDump
from harness.run.watcher import Watcher

_EVERY_S = 5.0
_MAX_EXTRA_DUMPS = round(BLOCKED_S / _EVERY_S) + 1


class ThreadWatch:
    """Writes threads.jsonl. `dump_threads` yields the record and the text of each node's dump.

    Dumps are periodic because one before each kill would delay the kill, which may be timed to an
    event or to the kill of another node. `healed_s` is when the last fault was healed, on the
    monotonic clock; None until then.
    """

    def __init__(
        self, dump_threads: Callable[[], Iterable[tuple[ThreadDump, str]]], run: Path
    ) -> None:
        self._dump_threads = dump_threads
        self._run = run
        self._lock = threading.Lock()
        self._is_closed = False
        self._latest: dict[int, ThreadDump] = {}
        self._blocked_since_ns: dict[int, int] = {}
        self.healed_s: float | None = None
        self.watcher = Watcher("thread dumper", self._poll, every_s=_EVERY_S)

    @property
    def has_stuck_threads(self) -> bool:
        """Whether the latest dump of a node shows a deadlock, or what may be one."""
        with self._lock:
            return bool(self._blocked_since_ns) or any(d.cycle for d in self._latest.values())

    def finish(self, stop: threading.Event) -> None:
        """Take the last dumps. Repeat them while a thread is blocked, until that is conclusive."""
        try:
            self._poll()
            for _ in range(_MAX_EXTRA_DUMPS):
                if self._is_conclusive() or pause(_EVERY_S, stop):
                    break
                self._poll()
        finally:
            # The watcher may still be blocked in a dump when the run is sealed.
            with self._lock:
                self._is_closed = True

    def _is_conclusive(self) -> bool:
        with self._lock:
            return self.healed_s is None or all(
                self._latest[node].cycle
                or self._latest[node].asked_ns / 1e9 - max(since_ns / 1e9, self.healed_s)
                > BLOCKED_S
                for node, since_ns in self._blocked_since_ns.items()
            )

    def _poll(self) -> None:
        for dump, text in self._dump_threads():
            with self._lock:
                if not self._is_closed:
                    self._record(dump, text)

    def _record(self, dump: ThreadDump, text: str) -> None:
        path = self._run / dump.text_file
        path.parent.mkdir(parents=True, exist_ok=True)
        THREADS.append(self._run, [dump])
        if dump.waiting or dump.cycle:
            write_atomically(path, text)
        earlier, self._latest[dump.node] = self._latest.get(dump.node), dump
        if earlier and dump.still_waiting(earlier):
            self._blocked_since_ns.setdefault(dump.node, earlier.answered_ns)
        else:
            self._blocked_since_ns.pop(dump.node, None)

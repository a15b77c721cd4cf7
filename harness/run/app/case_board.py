"""Records which lane has taken each case of a checklist, and what the lane has seen of it."""

import threading
from dataclasses import dataclass, field


@dataclass(slots=True, kw_only=True)
class CaseBoard:
    """The lanes are numbered from 1. The run itself comes after them, and is alone.

    Attributes:
        lanes: the lane of each case that was taken.
        passed: the cases that were reached, and showed nothing wrong.
        suspects: those that seemed to fail. They count only if they also fail alone.
        is_closed: no further case may be taken.
        spent_s: how long the lanes took.
    """

    lanes: dict[str, int] = field(default_factory=dict)
    passed: set[str] = field(default_factory=set)
    suspects: set[str] = field(default_factory=set)
    is_closed: bool = False
    spent_s: float = 0.0
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def take(self, case: str, lane: int) -> bool:
        with self._lock:
            return not self.is_closed and self.lanes.setdefault(case, lane) == lane

    def end(self, case: str, *, is_reached: bool, is_suspect: bool) -> None:
        if is_suspect:
            self.suspects.add(case)
        elif is_reached:
            self.passed.add(case)

    def discard(self, lane: int) -> None:
        """Forget a lane whose evidence is incomplete, apart from the failures that it has seen."""
        with self._lock:
            for case in [name for name, own in self.lanes.items() if own == lane]:
                if case not in self.suspects:
                    del self.lanes[case]
                    self.passed.discard(case)

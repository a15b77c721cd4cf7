"""What librdkafka and Python wrote to the clients' logs."""

import re
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path

_TIME = re.compile(r"%\d\|(\d+\.\d+)\|")
_PYTHON_TIME = re.compile(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3}")
_SEGFAULT = b"Fatal Python error: Segmentation fault"


def client_lines(run: Path, text: str, process: int | None) -> Iterator[tuple[int, str]]:
    """Yield the lines with a text of one client, or (None) of all, with their ms since 1970."""
    for log in run.glob(f"clients/process-{'*' if process is None else process}.log"):
        with log.open(encoding="utf-8", errors="replace") as content:
            for line in content:
                if text in line and (at_s := _logged_s(line)) is not None:
                    yield round(1000 * at_s), line


def _logged_s(line: str) -> float | None:
    """Return the time of a line of librdkafka, or of a Python adapter, which logs in UTC."""
    if stamp := _PYTHON_TIME.match(line):
        return datetime.fromisoformat(f"{stamp[0]}Z").timestamp()
    return float(stamp[1]) if (stamp := _TIME.match(line)) else None


def crash_report(run: Path, process: int) -> bytes:
    """Return what a client printed after its last segmentation fault; empty if it had none."""
    log = run / "clients" / f"process-{process}.log"
    _, crash, stacks = (log.read_bytes() if log.is_file() else b"").rpartition(_SEGFAULT)
    return stacks if crash else b""


def crashed_in_library_thread(run: Path, process: int) -> bool:
    """Return whether a client had a segmentation fault in a thread that Python did not start.

    Python's fault handler lists its own threads, and marks the one that crashed.
    """
    stacks = crash_report(run, process)
    return b"Thread 0x" in stacks and b"Current thread 0x" not in stacks


def native_threads(run: Path, stacks: str) -> list[str]:
    """Return gdb's backtrace of each thread, from a stuck client's file in clients/."""
    file = run / "clients" / Path(stacks).name
    text = file.read_text(encoding="utf-8", errors="replace") if file.is_file() else ""
    return re.split(r"^Thread \d+ \(", text, flags=re.MULTILINE)[1:]

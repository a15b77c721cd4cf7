"""The resources that this process, Spark's JVM and its workers have used."""

import re
from contextlib import suppress
from pathlib import Path

import psutil

MAX_MIB = 4096
"""The verifier must fit into this, however long the history is."""


def _total(measure):
    total, own = 0, psutil.Process()
    for process in (own, *own.children(recursive=True)):
        with suppress(psutil.Error, OSError):
            total += measure(process)
    return total


def cpu_s():
    return _total(lambda process: sum(process.cpu_times()[:4]))


def peak_mib():
    def peak_kib(process):
        status = Path(f"/proc/{process.pid}/status").read_text()
        return sum(map(int, re.findall(r"VmHWM:\s*(\d+)", status)))

    return _total(peak_kib) // 1024

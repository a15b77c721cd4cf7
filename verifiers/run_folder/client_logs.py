"""The lines that librdkafka wrote to the clients' logs."""

import re
from collections.abc import Iterator
from pathlib import Path

_TIME = re.compile(r"%\d\|(\d+\.\d+)\|")


def client_lines(run: Path, text: str, process: int | None) -> Iterator[tuple[int, str]]:
    """Yield the lines with a text of one client, or (None) of all, with their ms since 1970."""
    for log in run.glob(f"clients/process-{'*' if process is None else process}.log"):
        with log.open(encoding="utf-8", errors="replace") as content:
            for line in content:
                if text in line and (stamp := _TIME.match(line)):
                    yield round(1000 * float(stamp[1])), line

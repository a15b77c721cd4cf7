"""A log file for a child process, to which no known secret is written."""

import os
import threading
from pathlib import Path
from typing import IO

from harness.core.masking import MASKS

_DRAIN_S = 5.0
_MAX_LINE_BYTES = 1 << 24


class MaskedLog:
    """Appends to a file. Pass `stream` to the child, and then close it."""

    def __init__(self, path: Path) -> None:
        self.stream: IO[bytes] = path.open("ab")
        self._copier: threading.Thread | None = None
        if MASKS:
            source, sink = os.pipe()
            file, self.stream = self.stream, os.fdopen(sink, "wb")
            self._copier = threading.Thread(
                target=_copy, args=(source, file), name=path.name, daemon=True
            )
            self._copier.start()

    def drain(self) -> None:
        """Wait until the file has all output of a child that has exited."""
        if self._copier is not None:
            self._copier.join(_DRAIN_S)


def _copy(source: int, file: IO[bytes]) -> None:
    with os.fdopen(source, "rb") as lines, file:
        while line := lines.readline(_MAX_LINE_BYTES):
            file.write(MASKS.apply_to_bytes(line))
            file.flush()

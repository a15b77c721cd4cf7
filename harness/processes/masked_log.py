"""A log file for a child process, to which no known secret is written."""

import os
import threading
from collections.abc import Callable
from pathlib import Path
from typing import IO

from harness.core.secrets.masking import MASKS

_DRAIN_S = 5.0
_MAX_LINE_BYTES = 1 << 24


class MaskedLog:
    """Appends to a file. Pass `stream` to the child, and then close it.

    `convert` masks each line in place of MASKS. `copied` counts the lines that it has handled.
    """

    def __init__(self, path: Path, convert: Callable[[bytes], bytes] | None = None) -> None:
        self.copied = 0
        self.stream: IO[bytes] = path.open("ab")
        self._copier: threading.Thread | None = None
        if MASKS or convert:
            source, sink = os.pipe()
            file, self.stream = self.stream, os.fdopen(sink, "wb")
            self._copier = threading.Thread(
                target=self._copy, args=(source, file, convert), name=path.name, daemon=True
            )
            self._copier.start()

    def drain(self) -> None:
        """Wait until the file has all output of a child that has exited."""
        if self._copier is not None:
            self._copier.join(_DRAIN_S)

    def _copy(self, source: int, file: IO[bytes], convert: Callable[[bytes], bytes] | None) -> None:
        with os.fdopen(source, "rb") as lines, file:
            while line := lines.readline(-1 if convert else _MAX_LINE_BYTES):
                file.write((convert or MASKS.apply_to_bytes)(line))
                file.flush()
                self.copied += 1

"""A log file for a child process, which has no known secret and a bounded size."""

import os
import threading
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import IO

from harness.core.secrets.masking import MASKS

KEPT_BYTES = 16 << 20
"""A log keeps this much of its beginning, and one to two times as much of its end."""
_GAP = b"\n[kafka-chaos has left out the middle of this log, because it is too long.]\n"
_DRAIN_S = 5.0
_BLOCK_BYTES = 1 << 20
_MAX_LINE_BYTES = 1 << 24


class MaskedLog:
    """Appends to a file. Pass `stream` to the child, and then close it.

    With `convert`, the file is evidence: that function masks each line, nothing is left out, and
    `copied` counts the lines that it has handled.
    """

    def __init__(self, path: Path, convert: Callable[[bytes], bytes] | None = None) -> None:
        self.copied = 0
        self._path, self._convert, self._written = path, convert, 0
        file = path.open("ab", buffering=-1 if convert else 0)
        source, sink = os.pipe()
        self.stream: IO[bytes] = os.fdopen(sink, "wb")
        self._copier = threading.Thread(
            target=self._copy, args=(source, file), name=path.name, daemon=True
        )
        self._copier.start()

    def drain(self) -> None:
        """Wait until the file has all output of a child that has exited."""
        self._copier.join(_DRAIN_S)

    def tail(self, size: int) -> bytes:
        """Return the last bytes of this child's output."""
        return _tail(self._path, min(size, self._written))

    def _copy(self, source: int, file: IO[bytes]) -> None:
        # A child whose evidence cannot be written ends with the pipe, and the run reports that.
        with suppress(OSError), os.fdopen(source, "rb") as lines, file:
            if self._convert is None:
                self._copy_blocks(source, file)
                return
            for line in lines:
                file.write(self._convert(line))
                file.flush()
                self.copied += 1

    def _copy_blocks(self, source: int, file: IO[bytes]) -> None:
        rest = b""
        while block := os.read(source, _BLOCK_BYTES):
            block = rest + block
            # The beginning of a secret may be at the end of an unfinished line.
            is_held = MASKS and len(block) < _MAX_LINE_BYTES
            end = block.rfind(b"\n") + 1 if is_held else len(block)
            self._append(block[:end], file)
            rest = block[end:]
        self._append(rest, file)

    def _append(self, lines: bytes, file: IO[bytes]) -> None:
        # The child must not die of a full disk, so its output is then dropped.
        with suppress(OSError):
            self._written += file.write(MASKS.apply_to_bytes(lines) if MASKS else lines)
            if file.tell() > 3 * KEPT_BYTES:
                end = _tail(self._path, KEPT_BYTES)
                file.truncate(KEPT_BYTES)
                file.write(_GAP + end)


def _tail(path: Path, size: int) -> bytes:
    with path.open("rb") as file:
        file.seek(max(0, file.seek(0, os.SEEK_END) - size))
        return file.read(size)

"""Standard output and error that survive the end of their reader."""

import errno
import io
import os
import sys
from collections.abc import Callable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer


class _Descriptor(io.FileIO):
    """Discards what can no longer be written.

    Rich and click would exit with 1 at a closed pipe, which means INVALID, and without clean-up.
    """

    def __init__(self, number: int, on_closed_pipe: Callable[[], None]) -> None:
        super().__init__(number, "w", closefd=False)
        self._on_closed_pipe = on_closed_pipe

    def write(self, content: "ReadableBuffer", /) -> int:
        try:
            return super().write(content)
        except OSError as error:
            # A closed terminal gives EIO. A command that outlives it was meant to go on.
            if error.errno not in (errno.EPIPE, errno.EIO):
                raise
            with open(os.devnull, "wb") as nowhere:
                os.dup2(nowhere.fileno(), self.fileno())
            if error.errno == errno.EPIPE:
                self._on_closed_pipe()
            return super().write(content)


def protect_streams(on_closed_pipe: Callable[[], None]) -> None:
    """Replace the process's own stdout and stderr. The callback must not print."""
    for name in ("stdout", "stderr"):
        stream = getattr(sys, name)
        if stream is not None and stream is getattr(sys, f"__{name}__"):
            stream.flush()
            buffer = io.BufferedWriter(_Descriptor(stream.fileno(), on_closed_pipe))
            text = io.TextIOWrapper(buffer, stream.encoding, stream.errors, line_buffering=True)
            setattr(sys, name, text)

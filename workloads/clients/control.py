"""The control channel between a client process and the harness.

On stdin, the line `stop` requests a clean shutdown, and EOF means that the harness has died. On
stdout, the client prints `{"library": {"confluent-kafka": …, "librdkafka": …}}`, then one JSON
progress line per interval, and finally `{"done": true}`. It logs to stderr, and prints the stacks
of its threads there on SIGQUIT.
"""

import faulthandler
import gc
import json
import os
import queue
import signal
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, NoReturn, TypeVar

from harness.core.errors import KafkaChaosError
from harness.core.wait import pause
from harness.history.recorder import RawRecorder
from harness.host.niceness import lower_priority
from harness.processes.guarded import GUARD
from workloads.clients.settings import ClientSettings, read_settings

S = TypeVar("S", bound=ClientSettings)
Channel = tuple[int, int]
"""The descriptors of a client's commands and of its replies."""
_STDIO = (0, 1)
BEFORE_EXIT: list[Callable[[], None]] = []
"""The only cleanup of a client's process. It must not block."""


class Control:
    """Receives the harness's commands, and sends progress and replies.

    Attributes:
        stop: set when the client must stop.
        orphaned: also set when the harness has died, in which case the client must exit quickly.
        orders: other commands, as JSON objects with `do` (the command) and `order` (its number).
    """

    def __init__(self, interval_s: float = 1.0, channel: Channel = _STDIO) -> None:
        self._commands, self._replies = channel
        self.stop = threading.Event()
        self.orphaned = threading.Event()
        self._interval_s = interval_s
        self.orders: queue.SimpleQueue[dict[str, Any]] = queue.SimpleQueue()
        self._next_ns = 0

    def listen(self) -> None:
        # Drop progress lines rather than block when the harness does not read them.
        os.set_blocking(self._replies, False)
        threading.Thread(target=self._read_stdin, name="stdin", daemon=True).start()

    def report(self, recorder: RawRecorder, *, force: bool = False, **more: int) -> None:
        """Print a progress line, with the counters in `more`, if one is due or forced."""
        now = time.monotonic_ns()
        if now < self._next_ns and not force:
            return
        self._next_ns = now + int(self._interval_s * 1e9)
        self.print_json({"t_ns": now, **recorder.progress(), **more})

    def taken_orders(self) -> Iterator[dict[str, Any]]:
        """Remove and yield the commands received so far."""
        while not self.orders.empty():
            yield self.orders.get()

    def answer(self, reply: Mapping[str, object]) -> None:
        """Reply to a command. Unlike progress, a reply is not dropped while the harness lives."""
        line = memoryview(json.dumps(reply).encode() + b"\n")
        while line and not self.orphaned.is_set():
            try:
                line = line[os.write(self._replies, line) :]
            except BlockingIOError:
                pause(0.01)

    def print_json(self, line: Mapping[str, object]) -> None:
        # The pipe may be full or closed. Progress is optional, because the history has the data.
        with suppress(OSError):
            os.write(self._replies, json.dumps(line).encode() + b"\n")

    def _read_stdin(self) -> None:
        # Read the descriptor directly: sys.stdin holds a lock that an exiting process needs.
        pending = b""
        while chunk := os.read(self._commands, 4096):
            *lines, pending = (pending + chunk).split(b"\n")
            for line in lines:
                if line.strip() == b"stop":
                    self.stop.set()
                elif (order := _parse_order(line)) is not None:
                    self.orders.put(order)
                elif line.strip():
                    sys.stderr.write(f"not understood: {line[:200]!r}\n")
        self.orphaned.set()
        self.stop.set()


def _parse_order(line: bytes) -> dict[str, Any] | None:
    try:
        order = json.loads(line)
    except ValueError:
        return None
    return order if isinstance(order, dict) and "do" in order and "order" in order else None


def main(run: Callable[[S, Control], None], kind: type[S], *, niceness: int = 0) -> NoReturn:
    """Run a client as `python -m MODULE SETTINGS_FILE`, and exit with its error's exit code.

    The process exits without cleanup. librdkafka's cleanup can wait for a paused broker, and the
    history is already on disk.
    """
    prepare_process(niceness)
    exit_now(serve(run, kind, Path(sys.argv[1]), _STDIO))


def exit_now(code: int) -> NoReturn:
    for action in BEFORE_EXIT:
        action()
    os._exit(code)


def prepare_process(niceness: int) -> None:
    """Set up a process for clients. Ctrl-C is ignored, because the harness handles it."""
    faulthandler.register(signal.SIGQUIT)
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    lower_priority(niceness)
    reduce_gc()


def serve(
    run: Callable[[S, Control], None], kind: type[S], settings_file: Path, channel: Channel
) -> int:
    """Run a client in this thread, and return its exit code."""
    try:
        settings = read_settings(kind, json.loads(settings_file.read_text()))
        if settings.guard:
            os.environ[GUARD] = settings.guard
        control = Control(settings.interval_s, channel)
        control.listen()
        if library := loaded_library():
            control.print_json({"library": library})
        run(settings, control)
        control.print_json({"done": True})
    except KafkaChaosError as error:
        sys.stderr.write(f"{error}\n")
        return error.exit_code
    except BaseException:  # noqa: BLE001 - the top frame of the client: print and exit
        traceback.print_exc()
        return KafkaChaosError.exit_code
    finally:
        sys.stderr.flush()
    return 0


def loaded_library() -> dict[str, str]:
    """Return the client library's versions, or {} if this process only runs another program."""
    module = sys.modules.get("confluent_kafka")
    if module is None:
        return {}
    if stood_in_for := getattr(module, "stood_in_for", None):
        return dict(stood_in_for)
    versions = {"confluent-kafka": module.version(), "librdkafka": module.libversion()}
    # Both return (string, number), except that newer releases return only a string for version().
    return {name: v if isinstance(v, str) else str(v[0]) for name, v in versions.items()}


def library_name() -> str:
    """Return the name that an external client has reported, or "librdkafka"."""
    loaded = loaded_library()
    return "librdkafka" if "librdkafka" in loaded else next(iter(loaded))


def reduce_gc() -> None:
    """Make garbage collection rare: clients create no cycles, but hold many messages."""
    gc.freeze()
    gc.set_threshold(200_000, 20, 100)

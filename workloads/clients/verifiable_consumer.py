"""Run Kafka's VerifiableConsumer as a group member, and convert its output to a history.

Java's auto-commit differs from librdkafka's. During a poll it commits the position that earlier
polls reached, so a single-threaded loop never commits records that it still has in hand. The tool
runs with `--verbose --enable-autocommit`, and each record that it prints counts as processed. The
history has no polls, because the tool prints values as text and these values are binary.

Commands:

    {"do": "held", "order": …}    replies once reading has stalled or the output has ended:
                                  {"reply": order, "processed": n, "in_poll": bool}, where in_poll
                                  means that only part of a poll was printed
    {"do": "go", "order": …}      resumes reading, and replies likewise at the end of the output
"""

import json
import queue
import subprocess
import threading
from collections.abc import Mapping
from dataclasses import dataclass
from typing import IO, Any

from harness.history.recorder import RawRecorder
from workloads.clients.control import Control, main
from workloads.clients.settings import ClientSettings

COMMITS = "auto-polled"
"""The checkers' name for this commit mode."""

_WAIT_S = 0.05


@dataclass(frozen=True, slots=True, kw_only=True)
class ToolSettings(ClientSettings):
    """The client's settings.

    Attributes:
        command: starts the tool, which prints one JSON object per line.
        stall_after: stop reading after this many records, until `go`. The pipe then fills up and
            blocks the tool in the middle of a poll's records.
    """

    command: list[str]
    group: str
    stall_after: int | None = None


class Output:
    """Reads the tool's output in a thread, stalling after `stall_after` records."""

    def __init__(self, lines: IO[bytes], *, stall_after: int | None) -> None:
        self.entries: queue.SimpleQueue[Mapping[str, Any]] = queue.SimpleQueue()
        self.stalled = threading.Event()
        self.ended = threading.Event()
        self._go = threading.Event()
        self._stall_after = stall_after
        threading.Thread(target=self._read, args=(lines,), name="output", daemon=True).start()

    def go(self) -> None:
        """Resume reading."""
        self._go.set()

    def _read(self, lines: IO[bytes]) -> None:
        records = 0
        for line in lines:
            try:
                entry = json.loads(line)
            except ValueError:
                # A log line, or the last partial line of a killed process.
                continue
            if not isinstance(entry, dict):
                continue
            self.entries.put(entry)
            records += entry.get("name") == "record_data"
            if records == self._stall_after and not self._go.is_set():
                self.stalled.set()
                self._go.wait()
        self.ended.set()


def run(settings: ToolSettings, control: Control) -> None:
    """Run the tool and record its output until stopped."""
    recorder = settings.begin_polls("consumer")
    recorder.event("subscribe", topic=settings.topic, detail=f"{COMMITS} {settings.group}")
    recorder.flush()
    tool = subprocess.Popen(  # noqa: S603 (the harness wrote the command)
        settings.command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE
    )
    assert tool.stdout is not None  # noqa: S101 (follows from PIPE)
    output = Output(tool.stdout, stall_after=settings.stall_after)
    _OutputRecorder(control, output, recorder, settings.topic).serve()
    tool.kill()
    recorder.close()


class _OutputRecorder:
    """Converts the tool's output to history events."""

    def __init__(self, control: Control, output: Output, recorder: RawRecorder, topic: str) -> None:
        self._control = control
        self._output = output
        self._recorder = recorder
        self._topic = topic
        self._waiting: list[Mapping[str, Any]] = []
        self._processed = 0
        self._in_poll = False
        self._rebalances = 0

    def serve(self) -> None:
        """Record events and reply to commands until stopped."""
        while not self._control.stop.is_set():
            ended = self._output.ended.is_set()
            stalled = self._output.stalled.is_set()
            drained = self._drain()
            self._recorder.flush()
            for order in self._control.taken_orders():
                if order["do"] == "go":
                    self._output.go()
                self._waiting.append(order)
            if drained:
                self._reply(ended=ended, stalled=stalled)
            self._control.report(
                self._recorder, processed=self._processed, rebalances=self._rebalances
            )

    def _record_entry(self, entry: Mapping[str, Any]) -> None:
        name = entry.get("name")
        if name in ("record_data", "records_consumed"):
            # records_consumed is printed after a poll's records and before the next poll.
            self._in_poll = name == "record_data"
        if name == "record_data":
            self._event("processed", entry["partition"], offset=entry["offset"])
            self._processed += 1
        elif name in ("partitions_assigned", "partitions_revoked"):
            change = str(name).removeprefix("partitions_")
            for tp in entry["partitions"]:
                self._event("rebalance", tp["partition"], detail=change)
            self._rebalances += 1
        elif name == "offsets_committed" and not entry["success"]:
            self._recorder.event("error", detail=f"commit: {entry.get('error')}")

    def _event(
        self, f: str, partition: int, *, offset: int | None = None, detail: str = ""
    ) -> None:
        self._recorder.event(
            f, topic=self._topic, partition=partition, offset=offset, detail=detail or None
        )

    def _drain(self) -> bool:
        """Record the queued output, and return True once the queue is empty."""
        try:
            self._record_entry(self._output.entries.get(timeout=_WAIT_S))
            while True:
                self._record_entry(self._output.entries.get_nowait())
        except queue.Empty:
            return True

    def _reply(self, *, ended: bool, stalled: bool) -> None:
        for order in list(self._waiting):
            if ended or (stalled and order["do"] == "held"):
                self._waiting.remove(order)
                self._control.answer(
                    {
                        "reply": order["order"],
                        "processed": self._processed,
                        "in_poll": self._in_poll,
                    }
                )


if __name__ == "__main__":
    main(run, ToolSettings)

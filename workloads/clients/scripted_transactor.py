"""The scripted transactor process: runs transactions on command, and records them.

Commands arrive on stdin, one JSON object per line, numbered by `order`:

    {"do": "send", "count": n, "order": …}   begins a transaction if none is open, and sends to the
                                             partitions in turn; replies {"acked": n}
    {"do": "end", "ending": …, "order": …}   commits, aborts, or is fenced by a takeover; replies
                                             with the records, as `scripted_producer` does
"""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from harness.core.op import OpType
from workloads.clients.control import Control, main
from workloads.clients.transaction import TransactionFailed
from workloads.clients.transactor import MAX_WAIT_S, Attempt, Ending, Transactor, TransactorSettings


class ScriptedTransactor(Transactor):
    """A transactor whose transaction stays open between commands."""

    _is_open = False

    def serve(self) -> None:
        """Execute commands until stopped."""
        while not self._control.stop.wait(MAX_WAIT_S):
            for order in self._control.taken_orders():
                self._control.answer({"reply": order["order"], **self._execute(order)})
            self._keep_waiting()
        if self._is_open:
            self._end_open("abort")

    def _execute(self, order: Mapping[str, Any]) -> dict[str, Any]:
        if order["do"] == "send":
            return {"acked": self._send_some(int(order["count"]))}
        return self._end_open(order["ending"])

    def _send_some(self, count: int) -> int:
        self.open()
        producer = self._producer
        if producer is None:
            return 0
        if not self._is_open:
            self._attempt, self._is_open = Attempt(number=self.recorder.begin()), True
            # The next call fails in the same way, and ends the transaction.
            with suppress(TransactionFailed):
                producer.begin()
        attempt, before = self._attempt, self._attempt.reports
        for _ in range(count):
            self._send(producer, attempt)
        producer.await_reports(
            lambda: attempt.reports == len(attempt.sent), limit_s=self._settings.timeout_s
        )
        return 0 if attempt.send_failed else attempt.reports - before

    def _end_open(self, ending: Ending) -> dict[str, Any]:
        reply: dict[str, Any] = {"ok": [], "fail": [], "info": [], "errors": {}}
        producer, attempt = self._producer, self._attempt
        if producer is None or not self._is_open:
            return reply
        self._is_open = False
        kind = self._conclude(producer, attempt, lambda: self._finish(producer, attempt, ending))
        values = sorted(attempt.sent)
        reply[kind.value] = [[v, None, 1] if kind is OpType.OK else [v, 1] for v in values]
        if error := attempt.error or attempt.fenced_with:
            reply["errors"] = {error: len(values)}
        return reply


def run(settings: TransactorSettings, control: Control) -> None:
    """Execute commands until stopped, then close the history."""
    transactor = ScriptedTransactor(settings, control)
    transactor.open()
    transactor.serve()
    transactor.finish()
    control.report(transactor.recorder, force=True)


if __name__ == "__main__":
    main(run, TransactorSettings)

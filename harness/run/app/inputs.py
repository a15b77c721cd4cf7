"""The inputs of a program or a pipeline, as faults, cases and comparisons control them."""

import threading
import time
from collections.abc import Callable
from dataclasses import dataclass

from harness.app_records.render import Renderer
from harness.core.app.model import AppSpec, BadInput
from harness.journals.app import AppEvent, BadInputs
from harness.run.app.bad_inputs import send_bad_inputs, write_markers
from harness.run.app.input_gaps import make_gaps
from harness.run.app.ledger import Ledger
from harness.run.app.own_clients import OwnClients
from harness.run.app.throttle import Throttle
from harness.run.context import RunContext


@dataclass(slots=True, kw_only=True)
class Inputs:
    """Implements `Fed`. `spec` and `ledger` are those of the whole path."""

    spec: AppSpec
    stop: threading.Event
    context: RunContext
    ledger: Ledger
    throttle: Throttle
    clients: OwnClients
    record: Callable[[AppEvent], None]

    def send_bad_inputs(self, kind: BadInput) -> int:
        context = self.context
        render = Renderer(self.clients.formats, self.spec.input, context.run_id)
        written = tuple(send_bad_inputs(kind, self.spec, context.cluster.access, render))
        self.record(BadInputs(time_ns=time.monotonic_ns(), kind=kind, partitions=written))
        return len(written)

    def write_markers(self) -> int:
        # The verifier must expect gaps in the offsets even if the markers come late.
        self.record(BadInputs(time_ns=time.monotonic_ns(), kind="marker", partitions=()))
        return write_markers(self.spec, self.context.cluster.access)

    def send_transactions(self) -> dict[str, bool]:
        self.record(BadInputs(time_ns=time.monotonic_ns(), kind="marker", partitions=()))
        spec, context, formats = self.spec, self.context, self.clients.formats
        renderers = {topic: Renderer(formats, topic, context.run_id) for topic in spec.inputs}
        access, transact = context.cluster.access, self.throttle.transact
        return make_gaps(renderers, spec.partitions, access, transact, self.stop)

    def pause_inputs(self, *, is_paused: bool) -> None:
        self.throttle.pause(is_paused=is_paused)

    def acknowledged_inputs(self) -> int:
        self.ledger.refresh()
        return self.ledger.acknowledged

    def await_dump(self) -> bool:
        return self.clients.await_dump(self.stop)

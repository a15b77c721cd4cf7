"""Reads every output of the program again from its beginning, with new clients."""

from collections.abc import Sequence

from harness.core.app.model import AppSpec
from harness.core.app.outputs import output_text
from harness.core.workload import ClientSpec
from harness.run.client_process import ClientProcess
from harness.run.context import RunContext

_READ_S = 600.0
_FIRST_FINAL_READER = 410


def read_outputs(
    spec: AppSpec, observers: Sequence[ClientProcess], context: RunContext
) -> list[str]:
    """Make the final read, and return what kept it from being complete."""
    ends = {topic: _log_ends(topic, spec, context) for topic in spec.written_topics}
    readers = context.start_clients(
        [
            ClientSpec(
                process=_FIRST_FINAL_READER + number,
                role="reader",
                module=observer.spec.module,
                settings={
                    **observer.spec.settings,
                    "is_final": True,
                    "log_ends": ends,
                    "earlier_history": str(observer.history),
                    "usual_error_lines": observer.counts.get("usual_error_lines", 0),
                },
            )
            for number, observer in enumerate(observers)
        ]
    )
    problems = []
    for reader in readers:
        if not reader.await_end(timeout_s=_READ_S):
            reader.kill()
        what = output_text(reader.spec.settings["outputs"])
        unfinished = f"The final read of {what} did not finish."
        problems.append(reader.counts.get("problem", unfinished))
    return list(filter(None, problems))


def _log_ends(topic: str, spec: AppSpec, context: RunContext) -> dict[int, int]:
    """Return the log end offset of every partition; -1 if its leader does not report it."""
    count = max(spec.partitions, context.cluster.partition_count(topic))
    return dict.fromkeys(range(count), -1) | context.cluster.log_ends(topic)

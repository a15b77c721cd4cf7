"""Run the checks of the client protocol against one program."""

from collections.abc import Collection, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass
from typing import IO, Literal

from confluent_kafka import KafkaError, KafkaException

from harness.core.errors import WaitTimeout
from harness.core.workload import Grouped, Workload, transactional_ids_of
from harness.core.workload_hooks import workload_hooks
from workloads.clients.conformance.checks import GROUPS, Check, Mismatch, Subject
from workloads.clients.conformance.mock_cluster import MockCluster, proxy

Status = Literal["passed", "failed", "not implemented", "not checked"]


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckResult:
    """The result of one check. `is_needed` means that the workload cannot run without its op."""

    op: str
    expectation: str
    status: Status
    detail: str = ""
    is_needed: bool = False

    @property
    def is_failure(self) -> bool:
        return self.status == "failed" or (self.is_needed and self.status != "passed")


def needed_ops(workload: Workload) -> frozenset[str]:
    """Return the ops that a workload cannot run without."""
    hooks = workload_hooks(workload)
    ops = {"open", "produce", "assign", "poll", "close", "end of input"}
    if hooks.subscribers:
        ops.add("subscribe")
    if transactional_ids_of(workload):
        ops |= {f"{call}_transaction" for call in ("begin", "commit", "abort")}
        ops.add("init_transactions")
    if hooks.transformers:
        ops |= {"send_offsets", "group_metadata", "committed"}
    if isinstance(workload, Grouped):
        ops |= {"commit", "committed", "partitions"}
    return frozenset(ops)


def check_client(
    command: Sequence[str], *, needed: Collection[str], log: IO[bytes], timeout_s: float = 30.0
) -> Iterator[CheckResult]:
    """Yield the result of every check. `log` receives the program's stderr."""
    cluster = MockCluster(brokers=1)
    cluster.suit_any_library()
    with proxy(cluster):
        missing = ""
        for number, checks in enumerate(GROUPS):
            # No check works without `open`. Any other essential check blocks only its group.
            missing = missing if missing == "open" else ""
            with closing(Subject(command, cluster, f"check-{number}", log, timeout_s)) as subject:
                for check in checks:
                    status: Status = "not checked"
                    status, detail = (
                        (status, f"it needs {missing}") if missing else _run(check, subject)
                    )
                    if status != "passed" and check.is_essential:
                        missing = missing or check.op
                    yield CheckResult(
                        op=check.op,
                        expectation=check.expectation,
                        status=status,
                        detail=detail,
                        is_needed=check.op in needed,
                    )


def _run(check: Check, subject: Subject) -> tuple[Status, str]:
    try:
        check.perform(subject)
    except KafkaException as raised:
        error = raised.args[0]
        if error.code() == KafkaError._NOT_IMPLEMENTED:
            return "not implemented", ""
        return "failed", error.str()
    except (Mismatch, WaitTimeout, OSError) as error:
        return "failed", str(error)
    except (LookupError, TypeError, ValueError, AttributeError) as error:
        return "failed", f"the response is malformed: {error!r}"
    return "passed", ""

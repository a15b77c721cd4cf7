"""Clients that made no progress on a healthy cluster."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.facts.causes.time_limits import overdue


@checker(
    "client-stuck",
    severity=Severity.PASSED_OVER,
    one="client made no progress on a healthy cluster",
    many="clients made no progress on a healthy cluster",
    skip_if_empty=("stuck_clients",),
)
def client_stuck(stuck_clients: DataFrame) -> DataFrame:
    """Find the clients that had work and did none of it for as long as their timeouts allow.

    One row per client, at the time at which it was killed. For `waited_s`, no fault was active,
    every ISR was full and every leader responded. `stacks` names the file with its threads.
    `harness.journals.clients.TaskKind` lists most forbidden kinds. `broker-down` and
    `partition-offline` are the same during `client_outage`. The others are:

    - unfinished: the run ended before `limit_s`.
    - starved: one of its threads waited for a CPU most of the time, or most clients of other lanes
      did no work either. If they did, no delay of the machine excuses it.
    - broker-failed: a broker had logged a dead thread, a failed load or an offline directory.
    - injected: it stopped after the request proxy had returned an error that is not retriable.
    - damaged: a fault had destroyed or corrupted data on a disk.
    - late: a fault had delivered a request late, which can leave a transaction hanging.

    Source: the client's own timeouts (`workloads.clients.progress_limits`).
    """
    return offences(
        stuck_clients,
        span=overdue(
            until_ns=F.col("time_ns"),
            waited_s=F.when(~F.col("had_working_peers"), F.col("waited_s")),
            limit_s=F.col("limit_s"),
        ),
        detail=columns("task", "partitions", "since_ns", "waited_s", "limit_s", "stacks"),
    )

"""Clients that failed with a fatal error or exited unexpectedly."""

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from harness.journals.verdict import CAUSE
from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.checks.frame import shared_frame
from verifiers.facts.causes.matching import seen
from verifiers.oracle.reasons import CLIENT_S
from verifiers.spark.columns import INT, struct

FENCED = ("_FENCED", "PRODUCER_FENCED", "INVALID_PRODUCER_EPOCH")
SEQUENCE = (
    "OUT_OF_ORDER_SEQUENCE_NUMBER",
    "UNKNOWN_PRODUCER_ID",
    "DUPLICATE_SEQUENCE_NUMBER",
    "INVALID_PRODUCER_ID_MAPPING",
    "_GAPLESS_GUARANTEE",
    "_INCONSISTENT",
)
REFUSED = (
    "_AUTHENTICATION",
    "SASL_AUTHENTICATION_FAILED",
    "TOPIC_AUTHORIZATION_FAILED",
    "GROUP_AUTHORIZATION_FAILED",
    "CLUSTER_AUTHORIZATION_FAILED",
    "TRANSACTIONAL_ID_AUTHORIZATION_FAILED",
    "UNSUPPORTED_VERSION",
    "_UNSUPPORTED_FEATURE",
)
"""Groups of fatal errors, by their names in `confluent_kafka.KafkaError`."""

_SHIFTS = ("shift_begins_ns", "shift_ends_ns", "shifts_ns")
_STALLS = ("stall_begins_ns", "stall_ends_ns")
_LOGGED_NS = 100_000_000
"""The latest possible time of a broker's log line may be this long after the response."""
_CRASHES = (-4, -6, -7, -8, -11)
"""SIGILL, SIGABRT, SIGBUS, SIGFPE and SIGSEGV: signals that the process itself causes."""


@shared_frame("failed_clients", columns=struct(process=INT))
def failed_clients(events: DataFrame, clients: DataFrame) -> DataFrame:
    """The `process` of each fatal error and each unexpected exit."""
    return (
        events.where(F.col("f") == "fatal")
        .select("process")
        .union(_died(clients).select("process"))
    )


def _died(clients: DataFrame) -> DataFrame:
    exit_code = F.col("exit_code")
    is_done = (exit_code == 0) & (F.col("asked_to_stop") | (F.col("role") == "reader"))
    return clients.where(exit_code.isNotNull() & ~F.col("killed") & ~is_done)


@checker(
    "client-gave-up",
    severity=Severity.DELAYED,
    one="client failed with a fatal error",
    many="clients failed with a fatal error",
    skip_if_empty=("failed_clients",),
)
def client_gave_up(
    fatal_errors: DataFrame, clients: DataFrame, late_requests: DataFrame
) -> DataFrame:
    """Find fatal client errors, and clients that exited unexpectedly.

    Zombies that a takeover fences, and group members that the workload kills, do not count.
    `open_s` is how long the failed transaction was open. A negative `exit_code` is a signal. Kinds:

    - injected: the last error that `error_sweep` had returned to it, within 10 s, was a fatal one.
    - fenced: the producer was fenced for no known reason.
    - own, timed-out: it was fenced by its own earlier request, or by its transaction timeout. A
      clock shift while the transaction was open counts towards the timeout.
    - late: it was fenced by a request of its own that a fault held. InitProducerId bumps the epoch,
      and AddPartitionsToTxn or AddOffsetsToTxn starts the transaction timeout early.
    - late-end: its commit failed with INVALID_TXN_STATE, after the held EndTxn request of an
      earlier transaction arrived during this one.
    - destroyed, partly-destroyed: it was fenced after faults destroyed every copy, or one copy, of
      the transaction state. A coordinator may abort a transaction whose end it has forgotten.
    - timed-out-commit, deposed: its commit got INVALID_TXN_STATE after the transaction timeout, or
      from a coordinator that another had replaced.
    - sequence: the broker lost the producer's sequence number.
    - state, unbegun: the coordinator had the transaction in another state, or did not know the
      transaction that the client tried to abort.
    - refused: authentication, authorisation or version negotiation failed.
    - client-side: any other fatal error that has no Kafka error code.
    - fatal: any other fatal error.
    - crashed, killed, ended: the process crashed, was killed from outside, or exited.

    Source: librdkafka, INTRODUCTION.md, fatal errors; KIP-98.
    """
    client_facts = clients.select(
        "process",
        "txn_timeout_s",
        "copy_taken_ns",
        "all_taken_ns",
        "aborted_ns",
        "deposed_ns",
        "returned",
        *_SHIFTS,
        *_STALLS,
    )
    failures = fatal_errors.join(F.broadcast(client_facts), "process", "left")
    held = late_requests.groupBy("process").agg(
        F.collect_list(F.struct("api", "held_ns", "delivered_ns", "answered_ns", "cause")).alias(
            "held"
        )
    )
    kind = F.col("kind")
    late = F.when(kind == "late", F.filter("held", _may_fence)).when(
        kind == "late-end", F.filter("held", _may_end_transaction)
    )
    errors = offences(
        failures.join(F.broadcast(held), "process", "left").withColumn("kind", _kind()),
        # A producer notices a loss with its next send to that partition.
        span=seen(F.col("time_ns") - round(CLIENT_S * 1e9)),
        detail={
            "open_s": F.round(F.col("open_ns") / 1e9, 3),
            CAUSE: F.coalesce(F.get(_injected(), 0)["cause"], F.get(late, 0)["cause"]),
            **columns("error", "words"),
        },
    )
    exit_code = F.col("exit_code")
    exits = offences(
        _died(clients),
        time_ns="ended_ns",
        kind=F.when(exit_code.isin(*_CRASHES), "crashed")
        .when(exit_code < 0, "killed")
        .otherwise("ended"),
        detail=columns("exit_code", "role"),
    )
    return errors.unionByName(exits, allowMissingColumns=True)


def _injected() -> Column:
    time_ns = F.col("time_ns")
    return F.filter("returned", lambda error: time_ns.between(error["from_ns"], error["stop_ns"]))


def _may_fence(request: Column) -> Column:
    def may_follow(name: str) -> Column:
        return F.coalesce(F.col(name) <= request["answered_ns"], F.lit(True))

    age_ns = F.col("time_ns") - request["delivered_ns"]
    bumps_epoch = (request["api"] == "InitProducerId") & (age_ns > 0)
    times_out = (
        request["api"].isin("AddPartitionsToTxn", "AddOffsetsToTxn")
        & (age_ns >= F.col("txn_timeout_s") * 1e9)
        & may_follow("previous_ns")
    )
    return may_follow("init_begun_ns") & (bumps_epoch | times_out)


def _may_end_transaction(request: Column) -> Column:
    begun_ns = F.col("time_ns") - F.col("open_ns")
    return (
        (request["api"] == "EndTxn")
        & begun_ns.between(request["held_ns"], request["answered_ns"])
        & (request["delivered_ns"] < F.col("time_ns"))
    )


def _may_be_stranded(init: Column) -> Column:
    return F.exists(
        F.arrays_zip(*_STALLS),
        lambda stall: (
            (stall["stall_begins_ns"] <= init["to_ns"])
            & (init["from_ns"] <= stall["stall_ends_ns"])
        ),
    )


def _clock_skew_ns() -> Column:
    """Return how much older shifted clocks can have made the failed transaction appear."""

    def was_open_during(shift: Column) -> Column:
        begun_ns = F.col("time_ns") - F.col("open_ns")
        return (shift["shift_begins_ns"] <= F.col("time_ns")) & (begun_ns <= shift["shift_ends_ns"])

    shifts = F.filter(F.arrays_zip(*_SHIFTS), was_open_during)
    total = F.aggregate(shifts, F.lit(0).cast("long"), lambda ns, shift: ns + shift["shifts_ns"])
    return F.coalesce(total, F.lit(0))


def _was_rejected(times_ns: str) -> Column:
    """Return whether a coordinator logged such a rejection during the failed transaction."""
    begun_ns, seen_ns = F.col("time_ns") - F.col("open_ns"), F.col("time_ns") + _LOGGED_NS
    return F.exists(times_ns, lambda at_ns: at_ns.between(begun_ns, seen_ns))


def _kind() -> Column:
    error = F.col("error")
    is_wrong_state = error == "INVALID_TXN_STATE"
    is_intact = F.coalesce(F.col("copy_taken_ns") > F.col("time_ns"), F.lit(True))
    is_late = F.col("open_ns") + _clock_skew_ns() >= F.col("txn_timeout_s") * 1e9
    return (
        F.when(F.size(_injected()) > 0, "injected")
        .when(error.isin(*SEQUENCE), "sequence")
        .when(error.isin(*REFUSED), "refused")
        .when(is_wrong_state & ~F.col("committing"), "unbegun")
        .when(is_wrong_state & F.exists("held", _may_end_transaction), "late-end")
        .when(is_wrong_state & is_late & _was_rejected("aborted_ns"), "timed-out-commit")
        .when(is_wrong_state & is_intact & _was_rejected("deposed_ns"), "deposed")
        .when(is_wrong_state, "state")
        .when(~error.isin(*FENCED), F.when(error.startswith("_"), "client-side").otherwise("fatal"))
        .when(F.coalesce(is_late, F.lit(False)), "timed-out")
        .when(F.exists("held", _may_fence), "late")
        .when(F.col("is_doubtful") | F.exists("slow_inits", _may_be_stranded), "own")
        # A short transaction timeout also shortens socket.timeout.ms, which triggers a retry.
        .when(F.col("longest_init_s") > F.col("txn_timeout_s"), "own")
        .when(F.col("time_ns") >= F.col("all_taken_ns"), "destroyed")
        .when(F.col("time_ns") >= F.col("copy_taken_ns"), "partly-destroyed")
        .otherwise("fenced")
    )

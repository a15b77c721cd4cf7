"""The cases in which the program gets each error that a broker can return."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from faults.cases.kafka import NO_IDEMPOTENCE, NOT_ATOMIC
from faults.error_sweep import ErrorSweep
from faults.scheduling.targets import AllBrokers
from faults.support.broker_errors import broker_errors
from harness.core.app.advice import SEMANTICS, Advice
from harness.core.app.case import CASES, Attempt, Case
from harness.core.app.model import Application, AppSpec
from harness.core.app.needs import ALL_REQUESTS, Facts, returned_errors
from harness.core.app.traffic import AppProfile
from harness.core.fault import Fault

_TABLE = "docs/reference/error-table.md"
_FOR_INPUTS = (
    "Produce",
    "AddPartitionsToTxn",
    "AddOffsetsToTxn",
    "TxnOffsetCommit",
    "EndTxn",
    "Fetch",
    "ShareFetch",
    "ShareAcknowledge",
    "OffsetCommit",
    "Heartbeat",
    "ConsumerGroupHeartbeat",
    "ShareGroupHeartbeat",
)
"""A program may keep sending these. It sends the others only as it starts, joins or recovers."""
_QUIET_S = 4.0
"""Above the default heartbeat interval."""
_SPARED_REQUESTS = 3
"""If this many requests of an API have got no error, none may fit them."""


def _parts(sweep: Any, app: Application) -> Mapping[str, Fault]:  # noqa: ANN401 (an ErrorSweep)
    """A restart or a rebalance would replay a lost write, so Produce has the first turn alone."""
    apis = {error.api for error in broker_errors() if error.kind == sweep.errors}
    own = [api for api in _FOR_INPUTS if api in apis and api in app.regular_apis]
    parts = [(api, replace(sweep, api=api)) for api in own]
    if sweep.errors != "sequence":
        # Retriable errors of several APIs can be in flight at once, which saves time.
        place = int("Produce" in own) if sweep.errors == "retriable" else len(own)
        parts.insert(place, (ALL_REQUESTS, sweep))
    return dict(parts)


def _without_returned(sweep: Any, attempts: Sequence[Facts]) -> Fault:  # noqa: ANN401 (an ErrorSweep)
    fault: Fault = replace(sweep, without=" ".join(sorted(returned_errors(attempts, sweep.api))))
    return fault


def _sent(attempt: Attempt) -> int:
    now, earlier = attempt.app.traffic().requests, attempt.injected.requests
    return now.get(attempt.part, 0) - earlier.get(attempt.part, 0)


def _has_had_turn(attempt: Attempt) -> bool:
    # Some errors of an idempotent producer fit only after several batches of one partition.
    may_be_spared = attempt.part not in (ALL_REQUESTS, "Produce")
    return bool(attempt.hits()) or (may_be_spared and _sent(attempt) >= _SPARED_REQUESTS)


def _is_quiet(attempt: Attempt) -> bool:
    is_commit = attempt.part in ("OffsetCommit", "AddOffsetsToTxn", "TxnOffsetCommit", "EndTxn")
    quiet_ns = 1e9 * (_QUIET_S + is_commit * (attempt.app.commit_s or 0))
    hits = attempt.hits()
    return bool(hits) and all(attempt.now_ns() > hit.at_ns + quiet_ns for hit in hits)


def _has_had_all(attempt: Attempt) -> bool:
    """The errors of a request that is rare take longer than the hold."""
    if attempt.part == ALL_REQUESTS or not attempt.hits():
        return _has_had_turn(attempt)
    return _is_quiet(attempt)


def _has_had_one(attempt: Attempt) -> bool:
    """The run checks what the program has made of one such error before it returns the next."""
    return attempt.part != ALL_REQUESTS and bool(attempt.hits())


def _without_idempotence(_: AppSpec, profile: AppProfile) -> str:
    is_possible = not profile.acks or True in profile.idempotence
    return "" if is_possible else "the program has no idempotent producer"


_UNCHECKED = Advice(
    anomaly="app-missing",
    source=SEMANTICS,
    cause="The program, or its library, continued past a request that had failed.",
    fix="Check the result of every send, and retry or stop instead of committing. If the program "
    "does, upgrade its library.",
)
_NO_RETRY = Advice(
    anomaly="app-stuck",
    source=_TABLE,
    cause="After an error that can be retried, the program or its library neither retried nor "
    "exited. The report's table shows the error.",
    fix="Upgrade the library. Until then, exit when a call fails or does not return in time.",
    by_library={
        "librdkafka": 'Exit or replace the consumer after the error "Failed to fetch committed '
        'offsets" (librdkafka issue 5586), and when a call does not return in time.',
    },
)
_NO_NEW_EPOCH = Advice(
    anomaly="app-stuck",
    source="KIP-360",
    cause="The producer keeps an id and epoch that the leader no longer accepts.",
    fix="Create a new producer after UNKNOWN_PRODUCER_ID or OUT_OF_ORDER_SEQUENCE_NUMBER, or exit. "
    "A newer release of the library may bump the epoch itself.",
)
_NO_EXIT = Advice(
    anomaly="app-stuck",
    source="docs/reference/checklist.md",
    cause="After an error, a client or a thread of the program stopped, but its process stayed up.",
    fix="Exit when a client or a worker stops, so that a supervisor restarts the process. If a "
    "liveness probe would restart it, use --app-liveness.",
)
_ADVICE = (_UNCHECKED, *NO_IDEMPOTENCE, NOT_ATOMIC)

_RETRIABLE = Case(
    name="retriable-errors",
    length=5,
    what="each request got the errors that a client must retry",
    fault=ErrorSweep("retriable"),
    target=AllBrokers(),
    hold_s=10,
    family="errors",
    # With queries, the inputs must not stop at the first error.
    has_hit=lambda _: False,
    by_service=_parts,
    until=_has_had_all,
    is_over=_is_quiet,
    narrow=_without_returned,
    need="errors",
    observe=lambda attempt: {"sent": _sent(attempt)},
    advice=(*_ADVICE, _NO_RETRY),
)

_IN_ORDER = (
    _RETRIABLE,
    replace(
        _RETRIABLE,
        name="producer-forgotten",
        length=2,
        what="a leader lost the state of its producer",
        fault=ErrorSweep("sequence"),
        hold_s=6,
        api="Produce",
        inapplicable=_without_idempotence,
        until=_has_had_turn,
        is_over=_has_had_one,
        advice=(*_ADVICE, _NO_NEW_EPOCH),
    ),
    replace(
        _RETRIABLE,
        name="fatal-errors",
        length=9,
        what="each request got the errors that need no retry",
        fault=ErrorSweep("fatal"),
        hold_s=6,
        until=_has_had_turn,
        is_over=_has_had_one,
        advice=(*_ADVICE, _NO_EXIT),
    ),
)

for _position, _case in enumerate(_IN_ORDER, start=30):
    CASES.register(_case.name)(replace(_case, position=_position))

"""The cases in which the program gets each error that a broker can return."""

import time
from collections.abc import Sequence
from dataclasses import replace

from faults.cases.kafka import NO_IDEMPOTENCE, NOT_ATOMIC
from faults.error_sweep import ErrorSweep
from faults.scheduling.targets import AllBrokers
from harness.core.app.advice import SEMANTICS, Advice
from harness.core.app.case import CASES, Case
from harness.core.app.model import AppSpec
from harness.core.app.traffic import AppProfile
from harness.core.hit import Hit

_TABLE = "docs/reference/error-table.md"
_QUIET_NS = 4_000_000_000
"""Above the default heartbeat interval."""
_SEQUENCE_ERRORS = 2


def _is_quiet(hits: Sequence[Hit]) -> bool:
    return all(time.monotonic_ns() > hit.at_ns + _QUIET_NS for hit in hits)


def _without_idempotence(_: AppSpec, profile: AppProfile) -> str:
    is_possible = profile.unseen or not profile.acks or True in profile.idempotence
    return "" if is_possible else "the program has no idempotent producer"


_UNCHECKED = Advice(
    anomaly="app-missing", source=SEMANTICS,
    cause="The program, or its library, continued past a request that had failed.",
    fix="Check the result of every send, and retry or stop instead of committing. If the program "
    "does, upgrade its library.",
)  # fmt: skip
_NO_RETRY = Advice(
    anomaly="app-stuck", source=_TABLE,
    cause="After an error that can be retried, the program or its library neither retried nor "
    "exited. The report's table shows the error.",
    fix="Upgrade the library. Until then, exit when a call fails or does not return in time.",
)  # fmt: skip
_NO_NEW_EPOCH = Advice(
    anomaly="app-stuck", source="KIP-360",
    cause="The producer keeps an id and epoch that the leader no longer accepts.",
    fix="Create a new producer after UNKNOWN_PRODUCER_ID or OUT_OF_ORDER_SEQUENCE_NUMBER, or exit. "
    "A newer release of the library may bump the epoch itself.",
)  # fmt: skip
_ADVICE = (_UNCHECKED, *NO_IDEMPOTENCE, NOT_ATOMIC)

_RETRIABLE = Case(
    name="retriable-errors", what="each request got the errors that a client must retry",
    fault=ErrorSweep("retriable"), target=AllBrokers(), hold_s=10, family="errors",
    # With queries, the inputs must not stop at the first error.
    has_hit=lambda _: False, is_over=_is_quiet, advice=(*_ADVICE, _NO_RETRY),
)  # fmt: skip

_IN_ORDER = (
    _RETRIABLE,
    replace(
        _RETRIABLE, name="producer-forgotten", what="a leader lost the state of its producer",
        fault=ErrorSweep("sequence"), hold_s=6, api="Produce", inapplicable=_without_idempotence,
        is_over=lambda hits: len(hits) == _SEQUENCE_ERRORS, advice=(*_ADVICE, _NO_NEW_EPOCH),
    ),
    replace(
        _RETRIABLE, name="fatal-errors", what="each request got the errors that need no retry",
        fault=ErrorSweep("fatal"), hold_s=6, advice=_ADVICE,
    ),
)  # fmt: skip

for _position, _case in enumerate(_IN_ORDER, start=30):
    CASES.register(_case.name)(replace(_case, position=_position))

"""The cases in which the program loses its connections to the brokers."""

from collections.abc import Mapping

from faults.app_cut import AppCut
from faults.app_reset import AppReset
from faults.cases.kafka import NO_IDEMPOTENCE
from harness.core.app.advice import SEMANTICS, Advice
from harness.core.app.case import CASES, Case
from harness.core.app.model import Application
from harness.core.fault import Fault

_UNREACHABLE_S = 12.0
"""Above five retries whose backoff doubles from 0.3 s."""


def _resets(fault: Fault, _: Application) -> Mapping[str, Fault]:
    """If all connections failed at once, a hung event loop could end and be restarted."""
    return {f"round {number}": fault for number in (1, 2, 3)}


_ADVICE = (
    Advice(
        anomaly="app-missing",
        source=SEMANTICS,
        cause="The program continued past writes that had failed with their connection.",
        fix="Use acks=all. Check every send, and retry or stop instead of committing.",
    ),
    *NO_IDEMPOTENCE,
    Advice(
        anomaly="app-stuck",
        source="docs/reference/checklist.md",
        cause="The program or its library did not resume after it had lost its connections.",
        fix="Upgrade the library. Exit when the client reports that it has stopped, or when a call "
        "does not return in time.",
    ),
)

for _case in (
    Case(
        name="connections-reset",
        what="its connections to a broker were reset",
        fault=AppReset(),
        hold_s=0.2,
        family="connections",
        position=28,
        by_service=_resets,
        advice=_ADVICE,
        inapplicable=lambda spec, _: "a service gets its resets in burst" if spec.service else "",
    ),
    Case(
        name="kafka-unreachable",
        what="no broker could be reached",
        fault=AppCut(),
        hold_s=_UNREACHABLE_S,
        outage_s=lambda app: app.spec.outage_s or _UNREACHABLE_S,
        family="connections",
        position=28,
        advice=_ADVICE,
    ),
):
    CASES.register(_case.name)(_case)

"""How the gateway imitates the cases whose real fault hits a broker."""

from dataclasses import replace

from faults.app_failover import AppFailover
from faults.scheduling.targets import TheApp
from harness.core.app.case import Case

_IMITATIONS = {
    "leader-deposed": ({"": AppFailover("deposed")}, 4.0),
    "group-coordinator-killed": ({"": AppFailover("outage", "group")}, 5.0),
    "txn-coordinator-killed": ({"": AppFailover("outage", "transaction")}, 5.0),
    "rolling-restart": (
        {
            "round 1": AppFailover("restart", "0"),
            "round 2": AppFailover("restart", "1"),
            "round 3": AppFailover("restart", "2"),
        },
        2.0,
    ),
    "burst": ({"": AppFailover("moves", "0")}, 10.0),
}
"""The fault of each part of a case, and its hold in seconds."""


def with_imitation(case: Case) -> Case:
    """Return a case with its imitation, which has the same need and advice."""
    if case.name not in _IMITATIONS:
        return case
    parts, hold_s = _IMITATIONS[case.name]
    imitation = Case(
        name=case.name,
        what=case.what,
        family=case.family,
        api=case.api,
        need=case.need,
        inapplicable=case.inapplicable,
        advice=case.advice,
        fault=next(iter(parts.values())),
        target=TheApp(),
        hold_s=hold_s,
        by_service=lambda *_: parts,
        length=case.length,
    )
    return replace(case, imitation=imitation)

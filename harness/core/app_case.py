"""A case of the checklist: one known way in which a program loses or repeats records."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from harness.core.app import THE_APP, Application, AppSpec
from harness.core.app_traffic import AppProfile, Traffic
from harness.core.cluster import Broker, Cluster
from harness.core.fault import Fault


@dataclass(frozen=True, slots=True, kw_only=True)
class Attempt:
    """One attempt at a case, with its fault active.

    Attributes:
        before, injected: the program's traffic before and after the injection.
        details: the evidence of the injection, which took `injection_s`.
    """

    app: Application
    cluster: Cluster
    victims: tuple[Broker, ...]
    before: Traffic
    injected: Traffic
    details: Mapping[str, Any]
    injection_s: float


@dataclass(frozen=True, slots=True, kw_only=True)
class Case:
    """How to try a case, and how to know that it was reached. Its step has the fault and the hold.

    Attributes:
        what: a clause, such as "the program was killed just after a Produce request".
        api: it applies only if the program sends this request.
        inapplicable: returns why else it does not apply to a program, or "".
        candidates: returns the possible victims, best first. Each attempt takes the next.
        adapt: returns the fault for a program and the number of an attempt.
        by_service: returns the fault for each service, if the case is tried on each in turn.
        hold_s: returns the hold, if it depends on the program.
        until: the hold begins once this is true, or after a time limit.
        missed: returns what the attempt lacks at the end of its hold, or "".
        remedy: injected if the program does not continue by itself, which it need not.
        is_first: it runs as soon as the program has begun to work.
        needs_members: every instance must have had time to join its group.
        waits_for_timeout: it lasts for the program's session timeout.
        is_on_request: it runs only if the user names it.
    """

    name: str
    what: str
    api: str | None = None
    inapplicable: Callable[[AppSpec, AppProfile], str] = lambda *_: ""
    candidates: Callable[[Application, Cluster], list[Broker]] = lambda *_: [THE_APP]
    adapt: Callable[[Fault, Application, int], Fault] = lambda fault, *_: fault
    by_service: Callable[[Fault, Application], Mapping[str, Fault]] = lambda fault, _: {"": fault}
    hold_s: Callable[[Application], float] | None = None
    until: Callable[[Attempt], bool] = lambda _: True
    missed: Callable[[Attempt], str] = lambda _: ""
    remedy: Fault | None = None
    is_first: bool = False
    needs_members: bool = False
    waits_for_timeout: bool = False
    is_on_request: bool = False

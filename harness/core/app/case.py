"""A case of the checklist: one known way in which a program loses or repeats records."""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal

from harness.core.app.advice import Advice
from harness.core.app.model import Application, AppSpec
from harness.core.app.needs import Facts, Need
from harness.core.app.traffic import AppProfile, Membership, Traffic
from harness.core.cluster import Broker, Cluster
from harness.core.errors import UsageError
from harness.core.fault import Fault, Target
from harness.core.hit import Hit
from harness.core.kafka.apis import api_key
from harness.core.support.registry import Registry


@dataclass(frozen=True, slots=True, kw_only=True)
class Attempt:
    """One attempt at a case, with its fault active.

    Attributes:
        part: its key in the result of `Case.by_service`.
        before, injected: the program's traffic before and after the injection.
        members: those of its groups before the injection, if the case `needs_members`.
        details: the evidence of the injection, which took `injection_s`.
        hits: returns those of the fault so far.
        now_ns: returns the time on the clock of the hits.
    """

    app: Application
    cluster: Cluster
    victims: tuple[Broker, ...]
    before: Traffic
    injected: Traffic
    details: Mapping[str, Any]
    injection_s: float
    part: str
    members: Membership
    hits: Callable[[], Sequence[Hit]]
    now_ns: Callable[[], int]


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class Case:
    """How to try a case, how to know that it was reached, and what to advise if it fails.

    Attributes:
        what: a clause, such as "the program was killed just after a Produce request".
        fault, target, hold_s: those of its step in a plan.
        family: a run with a short duration tries one case of each family first.
        position: its place in the checklist. Custom cases come before the outages.
        length: it takes about as long as this many simple cases, apart from outages and timeouts.
        api: it applies only if the program sends this request.
        inapplicable: returns why else it does not apply to a program, or "".
        candidates: returns the victims instead of `target`, best first; one for each attempt.
        adapt: returns the fault for a program and the number of an attempt.
        narrow: returns the fault without what the earlier attempts have achieved.
        by_service: returns the fault for each service or status, if the case tries each in turn.
        without_service: why the case does not apply if that is empty.
        is_limit_of_run: the case is then "not tried", because the reason is not the program's.
        is_rolling: it hits up to three brokers, one after another.
        outage_s: returns the hold, if it depends on the program.
        until: the hold begins once this is true, or after a time limit.
        has_hit: whether inputs in flight have met the fault, if that shows before `until`.
        during: acts at the start of the hold, and returns what it has achieved.
        is_over: whether the hold may end early.
        need: what must have happened in each part, or the case is not reached.
        observe: at the end of the hold, returns what the need asks and the fault does not record.
        progress_check: says whether the program must work while the fault is active, before a heal
            that could end a hang. With "if-reassigned", an instance is down.
        is_first: it runs as soon as the program has begun to work.
        needs_members: every instance must have had time to join its group.
        waits_for_timeout: it lasts for the program's session timeout.
        is_on_request: it runs only if the user names it.
        imitation: the case to try instead, if the cluster cannot have the fault.
    """

    name: str
    what: str
    fault: Fault
    target: Target | None = None
    hold_s: float = 0.5
    advice: tuple[Advice, ...] = ()
    family: str
    position: int = 50
    length: int = 1
    api: str | None = None
    inapplicable: Callable[[AppSpec, AppProfile], str] = lambda *_: ""
    candidates: Callable[[Application, Cluster], list[Broker]] | None = None
    adapt: Callable[[Fault, Application, int], Fault] = lambda fault, *_: fault
    narrow: Callable[[Fault, Sequence[Facts]], Fault] = lambda fault, _: fault
    by_service: Callable[[Fault, Application], Mapping[str, Fault]] = lambda fault, _: {"": fault}
    outage_s: Callable[[Application], float] | None = None
    until: Callable[[Attempt], bool] = lambda _: True
    has_hit: Callable[[Attempt], bool] | None = None
    need: Need | None = None
    observe: Callable[[Attempt], Facts] = lambda _: {}
    progress_check: Literal["always", "if-reassigned"] | None = None
    is_first: bool = False
    needs_members: bool = False
    waits_for_timeout: bool = False
    is_on_request: bool = False
    without_service: str = "the program has connected to no other service"
    is_limit_of_run: bool = False
    is_rolling: bool = False
    during: Callable[[Attempt], Facts] = lambda _: {}
    is_over: Callable[[Attempt], bool] = lambda _: False
    imitation: "Case | None" = None


CASES: Registry[Case] = Registry("case", "faults.cases")


def register_case(  # noqa: PLR0913 (keywords of the public API)
    name: str,
    what: str,
    fault: Fault,
    *,
    target: Target | None = None,
    hold_s: float = 3.0,
    api: str | None = None,
    advice: Sequence[Advice] = (),
    is_on_request: bool = False,
) -> None:
    """Add a case to the checklist for a user's program.

    Args:
        name: lower-case words with hyphens, for `--app-cases`.
        what: a clause for the result, such as "the leader of the input was killed".
        target: for a fault on brokers; by default a random one.
        api: the case applies only to a program that sends this request, such as "Produce".
        advice: for a failure. The first that fits is shown, or else general advice.
        is_on_request: it runs only if `--app-cases` names it.

    Raises:
        UsageError: the name, the hold or the request is not valid.
        ValueError: the name is taken.
    """
    if not re.fullmatch(r"[a-z0-9]+(-[a-z0-9]+)*", name) or name in ("all", "default"):
        raise UsageError(f"{name!r} cannot name a case: use lower-case words with hyphens.")
    if hold_s <= 0:
        raise UsageError(f"The hold of the case {name} must be above 0, not {hold_s:g} s.")
    if api is not None:
        api_key(api)
    CASES.load()
    case = Case(
        name=name,
        what=what,
        fault=fault,
        target=target,
        hold_s=hold_s,
        api=api,
        family=name,
        advice=tuple(advice),
        is_on_request=is_on_request,
    )
    CASES.register(name)(case)

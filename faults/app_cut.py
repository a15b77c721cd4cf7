"""Take all brokers away from the user's application."""

from dataclasses import dataclass
from typing import ClassVar

from faults.support.app_instances import app_traits
from faults.support.program_rule import ProgramRule, ProgramRuleFault
from harness.core.fault import FaultTraits, fault


@fault("app_cut")
@dataclass(frozen=True, slots=True)
class AppCut(ProgramRuleFault):
    """Close the program's connections to all brokers, and every new one that it makes.

    Models an outage of the whole cluster, or of the load balancer before it. Other clients are not
    affected, so inputs keep arriving.

    Evidence: the proxy journals each connection, and the program connects again.

    Limits: a new connection is accepted, and closed after its first request.
    """

    traits: ClassVar[FaultTraits] = app_traits(
        "a connection of the program must be closed, and it must connect again"
    )

    def rule(self) -> ProgramRule:
        return ProgramRule({"effect": "close"}, "closed connection of {sender}")

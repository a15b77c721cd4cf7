"""Let the Produce requests of the user's application fail."""

from dataclasses import dataclass
from typing import ClassVar, Literal

from faults.support.app_instances import app_traits
from faults.support.program_rule import ProgramRule, ProgramRuleFault
from harness.core.fault import FaultTraits, fault
from harness.core.kafka.apis import api_key

_NOT_LEADER_OR_FOLLOWER, _TOPIC_AUTHORIZATION_FAILED = 6, 29
_PRODUCE = {"api_key": api_key("Produce")}
_REFUSED = "refused {api} request of {sender}"
_RULES = {
    "fatal": ProgramRule(
        {**_PRODUCE, "effect": "refuse", "error_code": _TOPIC_AUTHORIZATION_FAILED}, _REFUSED
    ),
    # While its response is delayed, the next requests overtake the failed one.
    "retriable": ProgramRule(
        {
            **_PRODUCE,
            "effect": "refuse",
            "error_code": _NOT_LEADER_OR_FOLLOWER,
            "every": 5,
            "limit": 12,
            "ms": 300,
        },
        _REFUSED,
    ),
    "unavailable": ProgramRule(
        {**_PRODUCE, "effect": "refuse", "error_code": _NOT_LEADER_OR_FOLLOWER}, _REFUSED
    ),
    "lost": ProgramRule(
        {**_PRODUCE, "effect": "drop", "every": 5, "limit": 3}, "dropped {api} response to {sender}"
    ),
}


@fault("app_write_error")
@dataclass(frozen=True, slots=True)
class AppWriteError(ProgramRuleFault):
    """Let the program's Produce requests fail, and those of no other client.

    `fatal` refuses every request with TOPIC_AUTHORIZATION_FAILED, which clients do not retry, as
    if an ACL had been removed. `retriable` refuses up to 12 with NOT_LEADER_OR_FOLLOWER, while
    those between succeed, and `unavailable` refuses all with that error. `lost` lets the broker
    append up to three, and drops their responses.

    Evidence: the broker's response shows that it appended nothing, or the sender reconnects.

    Limits: requests with acks=0 are never hit. The program's other topics are affected too.

    Attributes:
        kind: `fatal`, `retriable`, `unavailable` or `lost`.
    """

    traits: ClassVar[FaultTraits] = app_traits(
        "a Produce request of the program must be refused, or lose its response"
    )

    kind: Literal["fatal", "retriable", "unavailable", "lost"] = "fatal"

    def rule(self) -> ProgramRule:
        return _RULES[self.kind]

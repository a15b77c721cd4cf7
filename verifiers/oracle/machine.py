"""The rules for time limits that the machine, and not the system under test, may have missed."""

from verifiers.oracle.causes import MACHINE_DELAYS, Cause
from verifiers.oracle.rules import ContractRule, undecided

_SOURCE = "machine.jsonl and samples.jsonl of the run"


def busy_machine(*kinds: str) -> ContractRule:
    """Return the rule that precedes a forbidden timeout. Its checker passes `span=overdue(…)`."""
    return undecided(
        "The machine lost enough time to explain the missed limit. Repeat the run on a quieter "
        "machine. If its plan has thread_delay, leave that out.",
        *kinds,
        source=_SOURCE,
    ).only_after(*MACHINE_DELAYS)


def stalled_session(*kinds: str) -> ContractRule:
    return undecided(
        "The machine stalled for so long that a member's session may have expired. Repeat the run "
        "on a quieter machine.",
        *kinds,
        source=_SOURCE,
    ).only_after(Cause.SESSION_STALL)

"""What must have happened in a case of the checklist, so that a bug could have failed it.

The run repeats a case until its need is met. The verifier evaluates the same need on the journals.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal

from harness.core.app.traffic import AppProfile
from harness.core.hit import HITS, UNREACHED

Facts = Mapping[str, Any]
"""The evidence of one attempt's fault, together with what its case has observed."""

Need = Literal[
    "commit",
    "commit-while-held",
    "errors",
    "new-leader",
    "new-member",
    "no-replay",
    "rebalance",
    "takeover",
]

PART = "part"
"""The key of the service, broker, moment or API that an attempt was for."""
REREAD = "has_reread"
"""The key that says that the program fetched its offsets again, although no instance had exited."""
DROPPED = "dropped"
"""The key of the batches that an imitated leader has acknowledged, and not written."""
ALL_REQUESTS = "of all requests"
"""The part of an error case that is not limited to one API."""

_AUTO_COMMIT_S = 7.0
"""A program may have left auto-commit on beside its own commits. Its default interval is 5 s."""
_FASTEST_TAKEOVER_S = 3.0
"""A session timeout is at least 6 s, and heartbeats come every 3 s by default."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CaseEvidence:
    """The attempts at one case.

    Attributes:
        commit_s: the program's commit interval, if it was measured.
        uses_offsets: it has committed or fetched the offsets of a group, so it may commit again.
    """

    attempts: Sequence[Facts] = ()
    commit_s: float | None = None
    uses_offsets: bool = False


def lacking(need: Need | None, evidence: CaseEvidence, part: str = "") -> list[str]:
    """Return a clause for each thing that a part of a case still lacks."""
    if need is None:
        return []
    if need in ("commit", "commit-while-held") and (reason := why_no_interval(evidence)):
        return [reason]
    if need == "commit":
        return []
    if need == "errors":
        return _unreturned(evidence.attempts, part)
    if need == "no-replay":
        is_met = any(each[PART] == part for each in _unreplayed(evidence.attempts))
        return [] if is_met else ["a rebalance may have replayed what the program had dropped"]
    reasons = [_CHECKS[need](each, evidence) for each in evidence.attempts if each[PART] == part]
    return [] if "" in reasons else reasons[-1:] or ["it was not attempted"]


def uses_offsets(profile: AppProfile, *, has_committed: bool) -> bool:
    """A program that keeps its offsets elsewhere has no need to fetch those of its group."""
    return has_committed or "OffsetFetch" in profile.apis


def why_no_interval(evidence: CaseEvidence) -> str:
    if evidence.commit_s is None and evidence.uses_offsets:
        return (
            "the program committed too rarely to measure the interval; let it commit more often, "
            "raise --app-stuck-after above its interval, or use --skip if it never commits"
        )
    return ""


def longer_than_commit_s(commit_s: float | None) -> float:
    """Return a time within which a program commits, if it can."""
    return max(_AUTO_COMMIT_S, 1.2 * (commit_s or 0) + 1)


def _commit_while_held(facts: Facts, evidence: CaseEvidence) -> str:
    is_long = facts.get("held_s", 0) >= longer_than_commit_s(evidence.commit_s)
    return "" if is_long else "its writes were not held for a whole commit interval"


def _new_leader(facts: Facts, _: CaseEvidence) -> str:
    if not facts.get("is_deposed"):
        return "no other broker took over as leader"
    if facts.get("unreplicated"):
        return (
            "the program does not use acks=all, but a topic with one replica cannot lose a write "
            "with its leader; use a cluster of three brokers, or acks=all"
        )
    return "" if facts.get("has_written") else "the program sent nothing to that leader"


def _takeover(facts: Facts, _: CaseEvidence) -> str:
    if facts.get("has_feed"):
        return ""
    if facts.get("evicted"):
        return "" if facts.get("has_rebalanced") else "the group did not rebalance"
    if not facts.get("taken_over"):
        return "no other instance took over its partitions"
    had_partitions = facts.get("is_shared") or facts["waited_s"] > _FASTEST_TAKEOVER_S
    return "" if had_partitions else "the frozen instance had no partitions"


def _true(key: str, otherwise: str) -> Callable[[Facts, CaseEvidence], str]:
    return lambda facts, _: "" if facts.get(key) else otherwise


_CHECKS: Mapping[Need, Callable[[Facts, CaseEvidence], str]] = {
    "commit-while-held": _commit_while_held,
    "new-leader": _new_leader,
    "new-member": _true("new_members", "the new instance did not become a member of a group"),
    "rebalance": _true("has_rebalanced", "no member left its group"),
    "takeover": _takeover,
}


def _unreplayed(attempts: Sequence[Facts]) -> list[Facts]:
    """Leave out the attempts in which a rebalance may have delivered lost inputs again.

    If that happens twice in a row, it is the program's own reaction to the fault.
    """
    return [
        each
        for before, each in zip([{}, *attempts], attempts, strict=False)
        if not each.get(REREAD) or before.get(REREAD)
    ]


def returned_errors(attempts: Sequence[Facts], api: str) -> set[str]:
    """Return the names of an API's errors that have had their turn."""
    counted = _unreplayed(attempts) if api == "Produce" else attempts
    hits = (hit for each in counted for hit in each.get(HITS, ()) if "delivered_ns" in hit)
    return {error_name(hit) for hit in hits if hit["api"] == api}


def error_name(error: Facts) -> str:
    """An error that follows the performed request is another one than that which refuses it."""
    return f"{error['error']}{'-after' * error['is_performed']}"


def _unreturned(attempts: Sequence[Facts], api: str) -> list[str]:
    """An error fits the program if the proxy has seen a request that could get it."""
    own = [each for each in attempts if each[PART] == api]
    if api == ALL_REQUESTS:
        return [] if any(each.get(HITS) for each in own) else ["no error was returned"]
    # The run cannot make a member join at the right moment.
    fitting = {
        error_name(error)
        for each in own or attempts
        for error in (*each.get(HITS, ()), *each.get(UNREACHED, ()))
        if error["api"] == api and not error.get("at_join")
    }
    if not fitting and not any(each.get("sent") for each in own):
        return [f"the program sent no {api} request"]
    return [f"{api} never got {name}" for name in sorted(fitting - returned_errors(attempts, api))]

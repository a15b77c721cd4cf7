"""Rules and rule sets: whether an anomaly is permitted under given circumstances."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import takewhile
from operator import attrgetter
from typing import Any

from harness.core.errors import UsageError
from verifiers.oracle.causes import MACHINE_CAUSES, Cause
from verifiers.oracle.circumstances import ALWAYS, Circumstances, Condition


@dataclass(frozen=True, slots=True)
class Reason:
    """The explanation of a rule, ending in a full stop, and the document that supports it."""

    sentence: str
    source: str

    def __str__(self) -> str:
        return f"{self.sentence.removesuffix('.')} ({self.source})."


@dataclass(frozen=True, slots=True, kw_only=True)
class ContractRule:
    """One rule of a rule set.

    Attributes:
        kinds: the kinds of the anomaly that the rule covers; empty means all.
        permits: a short name for the part of the contract that permits the anomaly.
        undecided: the anomaly is neither permitted nor forbidden, and makes the verdict UNKNOWN.
        after: the rule covers only the violations that a recorded event of one of these types
            explains; empty if it needs no event.
        within_s: the violation is a later consequence of the event, and may show this long after
            the event has settled. None if it must meet the event's own window.
        is_lasting: the windows of those events must together cover the span's `lasted`.
    """

    kinds: frozenset[str] = frozenset()
    given: Condition = ALWAYS
    permitted: bool
    permits: str = ""
    why: Reason
    undecided: bool = False
    after: tuple[Cause, ...] = ()
    within_s: float | None = None
    is_lasting: bool = False

    @property
    def ruling(self) -> str:
        return "permitted" if self.permitted else "UNKNOWN" if self.undecided else "forbidden"

    def matches(self, kind: str | None, circumstances: Circumstances) -> bool:
        """Return whether the rule covers a kind under a contract, apart from its events."""
        return (not self.kinds or kind in self.kinds) and self.given.holds(circumstances)

    def only_after(self, *causes: Cause, within_s: float | None = None) -> "ContractRule":
        """Return the rule for just the violations that one of these events explains."""
        return replace(self, after=causes, within_s=within_s)

    def only_throughout(self, *causes: Cause) -> "ContractRule":
        """Return the rule for a state that lasts only while these events do."""
        return replace(self, after=causes, is_lasting=True)

    @property
    def event_words(self) -> str:
        """The events that the rule needs, as a phrase."""
        *others, last = [cause.words for cause in self.after] or [""]
        return f"{', '.join(others)} or {last}" if others else last


def permitted(
    why: Reason | str, *kinds: str, source: str = "", by: str = "", given: Condition = ALWAYS
) -> ContractRule:
    """Return a rule that permits `kinds` (default: all) when the condition `given` holds.

    `why` is a shared `Reason`, or a sentence whose `source` is passed separately. `by` names the
    part of the contract that permits the anomaly.
    """
    return _rule(why, source, kinds, given=given, permitted=True, permits=by)


def forbidden(
    why: Reason | str, *kinds: str, source: str = "", given: Condition = ALWAYS
) -> ContractRule:
    """Return a rule that makes the verdict INVALID. See `permitted` for the arguments."""
    return _rule(why, source, kinds, given=given, permitted=False)


def undecided(
    why: Reason | str, *kinds: str, source: str = "", given: Condition = ALWAYS
) -> ContractRule:
    """Return a rule that makes the verdict UNKNOWN. See `permitted` for the arguments."""
    return _rule(why, source, kinds, given=given, permitted=False, undecided=True)


def _rule(why: Reason | str, source: str, kinds: tuple[str, ...], **fields: Any) -> ContractRule:  # noqa: ANN401 (the rule's fields)
    reason = Reason(why, source) if isinstance(why, str) else why
    return ContractRule(kinds=frozenset(kinds), why=reason, **fields)


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleSet:
    """The rules for one anomaly.

    Attributes:
        means: a one-sentence definition of the anomaly.
        kinds: the kinds that its checker distinguishes, if any.
        rows: the rules. The first match applies, and the last rule must be unconditional.
        blind_after: the events in whose windows the checker cannot trust its evidence.
    """

    anomaly: str
    means: str
    kinds: tuple[str, ...] = ()
    rows: tuple[ContractRule, ...]
    blind_after: tuple[Cause, ...] = ()

    def __post_init__(self) -> None:
        last = self.rows[-1] if self.rows else None
        if last is None or last.kinds or last.given is not ALWAYS or last.after:
            raise UsageError(f"The last rule for {self.anomaly!r} must match every case.")
        if not all(rule.why.source for rule in self.rows):
            raise UsageError(f"A rule for {self.anomaly!r} has a reason without a source.")
        unknown = {kind for rule in self.rows for kind in rule.kinds} - set(self.kinds)
        if unknown:
            raise UsageError(
                f"The rules for {self.anomaly!r} use undeclared kinds: "
                f"{', '.join(sorted(unknown))}."
            )

    def rule(self, kind: str | None, circumstances: Circumstances) -> ContractRule:
        """Return the first rule that matches, and whose event explains the violation."""
        causes, lacking = circumstances.causes, list[ContractRule]()
        for rule in self.rows:
            if not rule.matches(kind, circumstances):
                continue
            # A contract says nothing about the machine, so its events are never assumed.
            if MACHINE_CAUSES.intersection(rule.after) and MACHINE_CAUSES.isdisjoint(causes or ()):
                continue
            if not rule.after or causes is None or not causes.isdisjoint(rule.after):
                return _without_event(rule, lacking)
            if Cause.UNKNOWN in causes:
                return undecided(
                    f"This is permitted only after {rule.event_words}, and the run's evidence does "
                    "not show whether that happened.",
                    source=rule.why.source,
                )
            lacking += [rule] if rule.permitted else []
        raise AssertionError("The last rule matches every case.")

    def needing_events(self, kind: str | None, circumstances: Circumstances) -> list[ContractRule]:
        """Return the rules that an event can make apply to a kind, in order."""
        matching = (rule for rule in self.rows if rule.matches(kind, circumstances))
        return list(takewhile(attrgetter("after"), matching))


def _without_event(rule: ContractRule, lacking: Sequence[ContractRule]) -> ContractRule:
    """Add to a rule's reason which events would have permitted the violation."""
    if not lacking or rule.permitted:
        return rule
    events = " or ".join(dict.fromkeys(each.event_words for each in lacking))
    sentence = (
        f"This is permitted after {events}, but no such event explains it. {rule.why.sentence}"
    )
    return replace(rule, why=replace(rule.why, sentence=sentence))


def rule_set(
    anomaly: str,
    means: str,
    *rules: ContractRule,
    kinds: tuple[str, ...] = (),
    blind_after: tuple[Cause, ...] = (),
) -> RuleSet:
    """Return the rules for a checker's `chapter`. `RuleSet` describes the arguments."""
    return RuleSet(anomaly=anomaly, means=means, kinds=kinds, rows=rules, blind_after=blind_after)

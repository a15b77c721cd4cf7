"""Known findings: they are reported, but do not affect the verdict of a campaign."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass, field
from datetime import date
from typing import Any

from harness.core.errors import UsageError
from harness.core.support.grouping import by_key
from harness.core.verdict import Verdict
from harness.core.version import numbers
from kafka_chaos.campaigns.shared.repetitions import DESIGN, IS_THIN, RETRY, firsts
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult, undecided_gaps
from verifiers.catalogue.matching import DEFECTS
from verifiers.verdict.fingerprint import Fingerprint

_CONCLUSIVE_OF_ALL, _CONCLUSIVE_OF_WORKLOAD = 0.5, 0.2
_BOUND = re.compile(r"(<|>=)?(\d+(?:\.\d+)*)")


@dataclass(frozen=True, slots=True, kw_only=True)
class Known:
    """One entry of known.yaml.

    Attributes:
        fingerprint: the finding's id.
        versions: the affected Kafka versions, each a version, a prefix ("3.9") or bounds
            (">=2.4 <4.1"). Empty means all.
        until: the last day on which the entry applies. None means it never expires.
    """

    fingerprint: str
    why: str
    link: str = ""
    versions: tuple[str, ...] = ()
    until: date | None = None

    def __post_init__(self) -> None:
        for text in self.versions:
            if not text.split() or not all(map(_BOUND.fullmatch, text.split())):
                raise UsageError(
                    f"{text!r} is not a version range. Use a version (3.9.1), a prefix (3.9) or "
                    "bounds (<4.1, >=2.4 <4.1)."
                )

    def document(self) -> dict[str, Any]:
        until = None if self.until is None else self.until.isoformat()
        return {**asdict(self), "until": until}

    def covers(self, kafka: str) -> bool:
        """Return whether the entry applies to a Kafka version."""
        return not self.versions or any(_covers(text, kafka) for text in self.versions)


def _covers(text: str, kafka: str) -> bool:
    version = numbers(kafka)
    if not version:
        return False
    for match in map(_BOUND.fullmatch, text.split()):
        sign, bound = (match[1], numbers(match[2])) if match else (None, ())
        fits = {"<": version < bound, ">=": version >= bound, None: version[: len(bound)] == bound}
        if not fits[sign]:
            return False
    return True


@dataclass(frozen=True, slots=True, kw_only=True)
class AcceptedFindings:
    """The entries of known.yaml, and the date against which they expire.

    With `builtin`, a finding that matches the catalogue of upstream defects is known too.
    """

    entries: tuple[Known, ...] = ()
    today: date = field(default=date.min)
    builtin: bool = False

    def of(self, fingerprint: Fingerprint, *, kafka: str) -> Known | None:
        """Return the unexpired entry that covers a finding on a Kafka version, if any."""
        for entry in self.entries:
            applies = entry.covers(kafka) and not self.is_expired(entry)
            if fingerprint.has_id(entry.fingerprint) and applies:
                return entry
        # A control must show its expected loss and nothing else.
        return _from_catalogue(fingerprint) if self.builtin and not fingerprint.control else None

    def in_run(self, fingerprint: Fingerprint, result: ScenarioResult) -> Known | None:
        """Return the entry for a finding in one run. Only some runs may match the catalogue."""
        own = next((each for each in result.fingerprints if each == fingerprint), fingerprint)
        return self.of(own, kafka=result.kafka) or _by_limit_of_lane(own, result)

    def is_expired(self, entry: Known) -> bool:
        return entry.until is not None and entry.until < self.today

    def verdict(self, result: ScenarioResult) -> Verdict:
        """Return what a run contributes to the campaign's verdict; VALID is neutral.

        A stopped run without a new finding is neutral, because the campaign's state accounts for
        it. An INVALID run whose findings are all known contributes the verdict that it would have
        without them. With `builtin`, that also holds for the known defects of a run's own client.
        """
        if result.is_inconclusive_stop or (result.stopped and self.covers(result)):
            return Verdict.VALID
        excused = len(result.own_client_defects) if self.builtin and not result.control else 0
        is_known = self.covers(result) if result.verdict is Verdict.INVALID else bool(excused)
        if not is_known:
            return result.verdict
        # Each of those anomalies is one reason.
        return Verdict.UNKNOWN if len(result.doubts) > excused else Verdict.VALID

    def verdict_of_search(self, results: Sequence[ScenarioResult], *, is_complete: bool) -> Verdict:
        """INVALID for a new finding; VALID if the search is complete and has no gaps."""
        if any(r.verdict is Verdict.INVALID and not self.covers(r) for r in results):
            return Verdict.INVALID
        has_runs = any(not each.stopped for each in results)
        is_valid = is_complete and has_runs and not self.gaps_of_search(results)
        return Verdict.VALID if is_valid else Verdict.UNKNOWN

    def gaps_of_search(self, results: Sequence[ScenarioResult]) -> list[str]:
        """Return why a search without a new finding is not VALID.

        A run that lacks evidence is tried again, and one of its attempts must be conclusive. The
        last runs are verified too late for that. They are excused if they are at most half.
        A lane that was only too short counts only towards the share of conclusive lanes.
        """
        ended = [each for each in results if not (each.stopped or _is_only_short(each))]
        settled = {_plan_of(r) for r in ended if r.run and self.verdict(r) is Verdict.VALID}
        lacking = [r for r in ended if self.lacks_evidence(r) and _plan_of(r) not in settled]
        gaps = undecided_gaps(results)
        unexcused = [r for r in lacking if RETRY in r.settings or not r.run]
        if unexcused or 2 * len(lacking) > len(ended):
            gaps.append(
                f"The search is inconclusive: {len(lacking):,} of {len(ended):,} runs lack "
                f"evidence. The last: {' '.join((unexcused or lacking)[-1].doubts[:1])}"
            )
        return [*gaps, *self._gaps_of_lanes(results)]

    def _gaps_of_lanes(self, results: Sequence[ScenarioResult]) -> Iterator[str]:
        lanes = [each for each in firsts(results) if DESIGN in each.settings]
        groups = [
            (f"lanes of {name}", own, _CONCLUSIVE_OF_WORKLOAD)
            for name, own in by_key(lanes, lambda lane: lane.workload).items()
        ]
        for title, own, share in [*groups, ("lanes", lanes, _CONCLUSIVE_OF_ALL)] if lanes else ():
            verdicts = [self.verdict(each) for each in own if each.run and not each.stopped]
            conclusive = sum(verdict is not Verdict.UNKNOWN for verdict in verdicts)
            if conclusive < max(1, share * len(verdicts)):
                yield (
                    f"{conclusive:,} of {len(verdicts):,} {title} were conclusive, which is too "
                    "few. Use a longer --budget or --duration."
                )

    def lacks_evidence(self, result: ScenarioResult) -> bool:
        """Return whether a run is UNKNOWN for a reason that another attempt can remove."""
        return self.verdict(result) is Verdict.UNKNOWN and not result.undecided

    def heading(self, verdict: Verdict, results: Sequence[ScenarioResult]) -> str:
        """Return a campaign's verdict for display. VALID would hide what known defects did."""
        known = {each for result in results if self.covers(result) for each in result.fingerprints}
        if verdict is Verdict.VALID and known:
            return f"No new findings ({len(known):,} known)"
        return verdict.name

    def covers(self, result: ScenarioResult) -> bool:
        """Return whether a run has findings, and all of them are known."""
        return bool(result.fingerprints) and all(
            self.in_run(each, result) for each in result.fingerprints
        )


def _is_only_short(result: ScenarioResult) -> bool:
    is_first = RETRY not in result.settings
    return IS_THIN in result.settings and is_first and result.verdict is not Verdict.INVALID


def _plan_of(result: ScenarioResult) -> object:
    # The shards of a search have the same numbers, but other seeds.
    return result.settings.get("number"), result.settings.get("seed")


def _by_limit_of_lane(fingerprint: Fingerprint, result: ScenarioResult) -> Known | None:
    """Accept the intended effect of a limit that a lane has drawn, and the user has not set."""
    drawn = dict(result.settings.get(DESIGN, {}).get("choices", ()))
    is_intended = all(
        name in DEFECTS and DEFECTS[name].follows_from in drawn for name in fingerprint.defects
    )
    return _from_catalogue(fingerprint) if is_intended else None


def _from_catalogue(fingerprint: Fingerprint) -> Known | None:
    # A later release may have written the id.
    defects = [DEFECTS[name] for name in fingerprint.defects if name in DEFECTS]
    if not defects:
        return None
    why = " ".join(f"Matches {each.id}: {each.title}. {each.advice}" for each in defects)
    return Known(fingerprint=fingerprint.id, why=why, link=defects[0].link)

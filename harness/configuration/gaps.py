"""What a scenario's settings rule out, so that its run cannot be VALID."""

from dataclasses import dataclass

from harness.core.scenario import Scenario


@dataclass(frozen=True, slots=True, kw_only=True)
class Gap:
    """Checkers or cases that apply to a run, but that it cannot try.

    Attributes:
        names: as `--skip` takes them. Empty if the gap cannot be skipped.
        reason: a clause that can follow "because".
        remedy: an instruction that would close the gap, such as "give --agent-image".
    """

    names: tuple[str, ...]
    reason: str
    remedy: str


def known_gaps(scenario: Scenario) -> list[Gap]:
    """Return the gaps that are known before the start, without the names that are skipped."""
    backend, gaps = scenario.cluster.backend, []
    if not backend.sees_nodes:
        reason = "--bootstrap cannot read the brokers' disks, logs and JVMs"
        gaps.append(Gap(names=(), reason=reason, remedy="use --kubernetes or --compose"))
    elif not backend.has_agent and (
        names := tuple(name for name in ("corrupt-batch", "deadlock") if name not in scenario.skip)
    ):
        reason = "the brokers' JVMs are out of reach"
        gaps.append(Gap(names=names, reason=reason, remedy="give --agent-image"))
    return gaps


def gap_lines(scenario: Scenario) -> list[str]:
    """Return a paragraph that says why the run cannot be VALID; nothing if it can."""
    if not (gaps := known_gaps(scenario)):
        return []
    causes = "; ".join(
        f"{', '.join(gap.names) or 'some checkers'} cannot be tried, because {gap.reason}"
        for gap in gaps
    )
    remedies = " and ".join(dict.fromkeys(gap.remedy for gap in gaps))
    names = ",".join(name for gap in gaps for name in gap.names)
    skip = f"; to leave them out, add --skip {names}" * all(gap.names for gap in gaps)
    return [f"This run cannot be VALID: {causes}. To try them, {remedies}{skip}."]

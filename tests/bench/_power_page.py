"""The generated tables of docs/results/power.md: one block for each set of bugs."""

from collections.abc import Sequence
from pathlib import Path

from harness.core.errors import UsageError
from harness.journals.run_dir import write_atomically
from tests.bench._bugs import SET_NAMES
from tests.bench._power_figures import GOAL_MIN, Contribution, Figures
from tests.bench._power_real import MISSES, RealResult, RealSearch
from verifiers.report.units import counted

_NOT_YET = "not measured yet"


def markers(block: str) -> tuple[str, str]:
    return f"<!-- Generated: {block}. -->", f"<!-- End of {block}. -->"


def write_block(page: Path, block: str, text: str) -> None:
    """Replace the text between the block's markers, and keep the rest of the page."""
    begin, end = markers(block)
    head, _, rest = (page.read_text(encoding="utf-8") if page.is_file() else "").partition(begin)
    _, found_end, tail = rest.partition(end)
    if not found_end:
        raise UsageError(f"{page} needs the lines {begin} and {end}")
    write_atomically(page, f"{head}{begin}\n\n{text}\n\n{end}{tail}")


def real_results(results: Sequence[RealResult]) -> str:
    tried = [each for each in results if each.affected]
    found, executed = sum(r.is_found for r in tried), sum(r.is_executed for r in tried)
    reported = sum(each.affected.outcome == "reported" for each in results if each.affected)
    headline = (
        f"**The search found {found} of {len(tried)} as violations, reported {reported} more as "
        f"exceptions, and executed the code of {executed}.**"
    )
    rest = f" Not measured yet: {len(results) - len(tried)}." * (len(tried) < len(results))
    lines = [
        headline + rest if tried else f"These {len(results)} bugs are {_NOT_YET}.",
        "",
        *_head("bug", "area", "defect", "release", "workload", "result", "fixed release"),
        *map(_real_row, results),
    ]
    missed = {why: [r.bug.id for r in results if r.why_missed == why] for why in MISSES.values()}
    if rows := [_row(why, ", ".join(bugs)) for why, bugs in missed.items() if bugs]:
        lines += ["", *_head("why it was not found", "bugs"), *rows]
    if searches := {(s.kafka, s.workload): s for each in results if (s := each.search)}:
        lines += ["", *_head("release", "workload", "minutes", "leader changes per hour")]
        lines += [_search_row(searches[key]) for key in sorted(searches)]
    return "\n".join(lines)


def _search_row(search: RealSearch) -> str:
    rate = search.leader_changes_an_hour
    return _row(
        search.kafka,
        f"`{search.workload}`",
        f"{search.budget_s / 60:g}",
        "not recorded" if rate is None else f"{rate:,.0f}",
    )


def _real_row(result: RealResult) -> str:
    bug, seen = result.bug, result.affected
    outcome = seen.outcome if seen else _NOT_YET
    minutes = f" after {seen.minutes:g} min" if seen and seen.minutes else ""
    fixed = f": {result.fixed.outcome}" if result.fixed else ""
    return _row(
        bug.id,
        bug.area,
        bug.meaning,
        bug.affected,
        f"`{bug.workload}`",
        outcome + minutes,
        bug.fixed + fixed,
    )


def known_results(known: Sequence[Figures], contributions: Sequence[Contribution]) -> str:
    tried = [each for each in known if each.affected]
    lines = [
        f"**The search found {sum(each.meets_goal for each in tried)} of {len(tried)} in a median "
        f"of at most {GOAL_MIN:g} minutes.**",
        "",
        *_head(
            "bug",
            "defect",
            "affected version",
            "found",
            "median, min",
            "fixed version: false alarms",
        ),
        *map(_known_row, known),
        *_contributions(contributions),
    ]
    return "\n".join(lines)


def _known_row(figures: Figures) -> str:
    bug = figures.bug
    return _row(
        f"`{bug.id}`",
        bug.meaning,
        bug.affected,
        f"{figures.found} of {len(figures.affected)}" if figures.affected else _NOT_YET,
        figures.median_min if figures.affected else "",
        f"{bug.fixed}: {_false_alarms(figures)}",
    )


def seeded_results(seeded: Sequence[Figures], contributions: Sequence[Contribution]) -> str:
    """Return a table for each set that has trials, and a conclusive replay of every detection."""
    blocks = []
    for bug_set in ("held-out", "tuning"):
        of_set = [each for each in seeded if each.bug.bug_set == bug_set]
        tried = [each for each in of_set if each.affected]
        if not tried or any(each.unreplayed for each in tried):
            blocks.append(f"The {SET_NAMES[bug_set]} set has no confirmed result.")
            continue
        untried = len(of_set) - len(tried)
        lines = [
            f"**The search found {sum(each.meets_goal for each in tried)} of {len(tried)} bugs of "
            f"the {SET_NAMES[bug_set]} set within {GOAL_MIN:g} minutes each.**"
            + f" The other {untried} have no trial."
            * bool(untried),
            "",
            *_head("bug", "defect", "found, and median in minutes", "replays that showed it"),
            *map(_seeded_row, tried),
            *_contributions(
                [each for each in contributions if each.all_but_it.bug.bug_set == bug_set]
            ),
        ]
        blocks.append("\n".join(lines))
    return "\n\n".join(blocks)


def _seeded_row(figures: Figures) -> str:
    replays = _false_alarms(figures) if figures.fixed else "no replay"
    return _row(f"`{figures.bug.id}`", figures.bug.meaning, _found(figures), replays)


def _false_alarms(figures: Figures) -> str:
    if not figures.fixed:
        return _NOT_YET
    runs = sum(trial.runs for trial in figures.fixed)
    unknown = runs - sum(trial.known for trial in figures.fixed)
    minutes = sum(trial.elapsed_s for trial in figures.fixed) / 60
    return (
        f"{len(figures.false_alarms)} of {len(figures.fixed)} ({minutes:.0f} min; "
        f"{counted(runs, 'run')}, {unknown} UNKNOWN, {len(figures.others)} with other violations)"
    )


def _contributions(contributions: Sequence[Contribution]) -> list[str]:
    if not contributions:
        return []
    return [
        "",
        "Trials with one fault pattern left out (`--without`), and their median in minutes:",
        "",
        *_head("bug", "left out", "budget, min", "found without it", "found with all patterns"),
        *(
            _row(
                f"`{contribution.all_but_it.bug.id}`",
                f"`{contribution.pattern}`",
                f"{contribution.all_but_it.budget_s / 60:.3g}",
                _found(contribution.all_but_it),
                _found(contribution.all_patterns),
            )
            for contribution in contributions
        ),
    ]


def _found(figures: Figures) -> str:
    if not figures.affected:
        return _NOT_YET
    return f"{figures.found} of {len(figures.affected)}, {figures.median_min}"


def _row(*cells: object) -> str:
    return f"| {' | '.join(map(str, cells))} |"


def _head(*names: str) -> list[str]:
    return [_row(*names), f"|{'---|' * len(names)}"]

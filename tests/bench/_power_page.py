"""Generate docs/results/power.md from the trials of `bench power`, keeping the page's notes."""

from collections.abc import Iterator, Sequence
from pathlib import Path

from harness.journals.run_dir import write_atomically
from tests.bench._bugs import SET_NAMES
from tests.bench._power_figures import GOAL_MIN, Contribution, Figures
from tests.bench._power_real import MISSES, RealResult, RealSearch
from verifiers.report.units import counted

NOTES_BEGIN = "<!-- Notes begin: the command keeps the text between these two markers. -->"
NOTES_END = "<!-- Notes end. -->"
_OLD_MARKERS = (
    "<!-- The notes begin: what stands from here to their end is kept by hand. -->",
    "<!-- The notes end. -->",
)
_NOT_YET = "not measured yet"

_INTRODUCTION = """\
# Detection power

`kafka-chaos bench power` measures which bugs [`search`](../guides/campaigns.md#search) finds
without a script for them, and how quickly. It has four sets of bugs:
[real bugs of recent Kafka releases](#results-on-the-real-bugs),
[bugs seeded into Kafka 4.4.0](#seeded-bugs), [older known bugs](#results-on-the-known-bugs) and
[bugs of client libraries](#bugs-of-client-libraries).

- **We knew most measured bugs while we wrote the search**, so their results say little about new
  bugs. The exceptions are the eight held-out client bugs, and two figures from earlier code: 0 of 3
  real bugs (release 1.1.0, in searches of nine minutes) and 2 of 5 seeded bugs (release 1.0.0).
- **The seeded bugs, the older known bugs and the fixed releases of the real bugs were measured with
  release 1.2.0 or earlier**, whose search ran its openings first. See the
  [known weaknesses](#known-weaknesses).
- **Some commits that this page and its data name are not in the repository.** They were made
  after 2110fd0e, and their changes are in the commits from there to 225cbd44. The history therefore
  does not show when the fixes of the held-out bugs were first read.

"""

_REAL_METHOD = """\
A language model chose the bugs from Kafka's history by severity, and read their triggers from the
fixes. Each release and workload gets one search with
`--known builtin --coverage`, which counts for all of its bugs. The fixed release is searched with
the same seed for five minutes, or for one run more than the bug took to find. A fixed release
without a result in the table has not been searched. If its result is *not executed*, it does not
confirm the detection, as for KAFKA-19479. For that bug, a run of 4.0.2 with
`--client java --split-batches on --flush-every 100` split 16 batches, and was VALID.

- *found*: a run is INVALID, and its logs or its verdict have the bug's own sign. The fixed release
  must not show the same.
- *reported*: the verdict shows the sign, such as an exception, without a violation.
- *happened*: only a broker's or a client's log has the sign.
- *executed*: the faulty methods were [entered](../reference/coverage.md), and a run had the input
  that they need. That does not show that the threads met in the wrong order.

A violation in a repetition counts too. KAFKA-19479 showed only there, and its result was computed
from the stored runs, because the summary of that commit did not list such violations. Most leader
changes come from bursts, so a search has few if it spends its runs on leads and repetitions.

`tests/bench/_real_bugs.py` has the methods and signs, and `real.jsonl` in the store the searches.

    kafka-chaos bench power --set real --budget 15m --resume --page docs/results/power.md

"""

_SEEDED_METHOD = """\
## Seeded bugs

Each seeded bug is an [edit of a few lines](../../tests/patches/README.md) that breaks a documented
guarantee, and runs as a [patch](../guides/upgrades.md#patches). The bugs of each area are
divided at random into two sets. We knew both sets while we wrote the invariants and the tours, so
neither estimates what the search finds in new code. Each bug of the second set gets one trial per
store.

A trial is `search --known builtin` with the bug's workload. `--stop-at` ends it at a new finding of
one of the bug's anomalies, and turns off the repetitions of other findings. That run is then
replayed once on the unpatched release, and the bug counts as *found* only if the replay does not
show it. Until then it is only *reported*. An UNKNOWN replay confirms nothing, and the next command
repeats it. `--fixed-trials 0` postpones the replays.

    kafka-chaos bench power --bug ID --resume                             # one tuning bug
    kafka-chaos bench power --set tuning --resume
    kafka-chaos bench power --set second --page docs/results/power.md

"""

_METHOD = """\
## Method

A *trial* is one search with its own seed. On a version that has the bug, the search runs until it
reports one of the bug's anomalies as a contract violation, or until its time budget is spent. On a
version with the fix, it runs for the median time to detection plus the length of one run (at most
the budget), and must not report the bug.

All bugs share one mix of faults, settings and load. A bug's own flags choose only the contract, the
workload or the client. Everything else is randomised for each run.

Time to detection runs from the start of the search to the verdict of the run that shows the bug.
It excludes building images and clients. A trial that finds nothing counts as the whole budget.

Each trial is one line of `power.jsonl` in `--store`, and the table counts all trials in that file
that used the current flags. Use an empty store for a new series. The first command measures, which
takes hours. The second only regenerates the page.

    kafka-chaos bench power --resume --page docs/results/power.md
    kafka-chaos bench power --trials 0 --store docs/results --page docs/results/power.md

## Results on the known bugs

A *false alarm* is a trial that reported the bug on the fixed version.

"""


def write_page(
    path: Path,
    figures: Sequence[Figures],
    *,
    contributions: Sequence[Contribution],
    real: Sequence[RealResult] = (),
) -> None:
    """Write the page, keeping the notes of the page that it replaces."""
    old = path.read_text(encoding="utf-8") if path.is_file() else ""
    path.parent.mkdir(parents=True, exist_ok=True)
    write_atomically(
        path, page(figures, contributions=contributions, notes=notes_of(old), real=real)
    )


def notes_of(page: str) -> str:
    """Return the text between the note markers, or "" if the page has none."""
    for begin_marker, end_marker in ((NOTES_BEGIN, NOTES_END), _OLD_MARKERS):
        _, begin, rest = page.partition(begin_marker)
        notes, end, _ = rest.partition(end_marker)
        if begin and end:
            return notes.strip()
    return ""


def page(
    figures: Sequence[Figures],
    *,
    contributions: Sequence[Contribution],
    notes: str,
    real: Sequence[RealResult] = (),
) -> str:
    seeded = [each for each in figures if each.bug.is_seeded]
    figures = [each for each in figures if not each.bug.is_seeded]
    lines = [
        *_head(
            *("bug", "affected version", "found", "median, min", "runs per hour"),
            *("fixed version", "false alarms"),
        ),
        *map(_result_row, figures),
        "",
        *_contributions(contributions),
        NOTES_BEGIN,
        "",
        notes,
        "",
        NOTES_END,
        "",
        "## The bugs",
        "",
        *_head("bug", "defect", "counted anomalies", "workload", "flags", "budget, min"),
        *map(_bug_row, figures),
    ]
    seeded_bugs = [
        *_head("bug", "set", "area", "defect", "counted anomalies", "workload"),
        *map(_seeded_bug_row, seeded),
    ]
    return "".join(
        (
            *(_INTRODUCTION, _real_results(real), *_seeded_results(seeded)),
            *(_METHOD, "\n".join(lines), "\n\n"),
            *(_SEEDED_METHOD, "\n".join(seeded_bugs), "\n"),
        )
    )


def _real_results(results: Sequence[RealResult]) -> str:
    if not results:
        return ""
    tried = [each for each in results if each.affected]
    found, executed = sum(r.is_found for r in tried), sum(r.is_executed for r in tried)
    reported = sum(each.affected.outcome == "reported" for each in results if each.affected)
    headline = (
        f"**The search found {found} of {len(tried)} as violations, reported {reported} more as "
        f"exceptions, and executed the code of {executed}.**"
    )
    rest = f" Not measured yet: {len(results) - len(tried)}." * (len(tried) < len(results))
    lines = [
        "## Results on the real bugs",
        "",
        headline + rest if tried else f"These {len(results)} bugs are {_NOT_YET}.",
        "",
        *_head("bug", "area", "defect", "release", "workload", "result", "fixed release"),
        *map(_real_row, results),
    ]
    missed = {why: [r.bug.id for r in results if r.why_missed == why] for why in MISSES.values()}
    if rows := [_row(why, ", ".join(bugs)) for why, bugs in missed.items() if bugs]:
        lines += ["", *_head("why it was not found", "bugs"), *rows]
    if searches := {(s.kafka, s.workload): s for each in results if (s := each.search)}:
        lines += ["", *_head("release", "workload", "minutes", "leader changes per hour", "commit")]
        lines += [_search_row(searches[key]) for key in sorted(searches)]
    return "\n".join(lines) + "\n\n" + _REAL_METHOD


def _search_row(search: RealSearch) -> str:
    rate = search.leader_changes_an_hour
    return _row(
        search.kafka, f"`{search.workload}`", f"{search.budget_s / 60:g}",
        "not recorded" if rate is None else f"{rate:,.0f}", search.commit,
    )  # fmt: skip


def _real_row(result: RealResult) -> str:
    bug, seen = result.bug, result.affected
    outcome = seen.outcome if seen else _NOT_YET
    minutes = f" after {seen.minutes:g} min" if seen and seen.minutes else ""
    fixed = f": {result.fixed.outcome}" if result.fixed else ""
    return _row(
        bug.id, bug.area, bug.meaning, bug.affected, f"`{bug.workload}`", outcome + minutes,
        bug.fixed + fixed,
    )  # fmt: skip


def _seeded_results(seeded: Sequence[Figures]) -> Iterator[str]:
    """Yield a section for each set that has trials, the second one first."""
    if not any(each.affected for each in seeded):
        yield f"The seeded bugs are {_NOT_YET}.\n\n"
    for bug_set in ("held-out", "tuning"):
        of_set = [each for each in seeded if each.bug.bug_set == bug_set]
        if not (tried := [each for each in of_set if each.affected]):
            continue
        lines = [
            f"## Results on the {SET_NAMES[bug_set]} set of seeded bugs",
            "",
            _headline(tried, untried=len(of_set) - len(tried)),
            "",
            *_head("bug", "reported", "median, min", "replays that showed it on the release"),
            *(
                _row(
                    f"`{each.bug.id}`",
                    f"{each.reported.found} of {len(each.affected)}",
                    each.reported.median_min,
                    _false_alarms(each) if each.fixed else "no replay",
                )
                for each in tried
            ),
        ]
        yield "\n".join(lines) + "\n\n"


def _headline(tried: Sequence[Figures], *, untried: int) -> str:
    found = sum(each.meets_goal for each in tried)
    reported = sum(each.reported.meets_goal for each in tried)
    of_all = f"of {len(tried)} seeded bugs within {GOAL_MIN:g} minutes each"
    headline = f"**The search found {found} {of_all}.**"
    if reported > found:
        headline = (
            f"**The search reported {reported} {of_all}. {reported - found} of those reports are "
            "not confirmed by a replay on the release.**"
        )
    return headline + (f" The other {untried} have no trial." if untried else "")


def _seeded_bug_row(figures: Figures) -> str:
    bug = figures.bug
    anomalies = ", ".join(f"`{anomaly}`" for anomaly in bug.anomalies)
    return _row(
        f"`{bug.id}`", SET_NAMES[bug.bug_set], bug.area, bug.meaning, anomalies, f"`{bug.workload}`"
    )


def _row(*cells: object) -> str:
    return f"| {' | '.join(map(str, cells))} |"


def _head(*names: str) -> list[str]:
    return [_row(*names), f"|{'---|' * len(names)}"]


def _result_row(figures: Figures) -> str:
    bug, runs_per_hour = figures.bug, figures.runs_an_hour
    return _row(
        f"`{bug.id}`",
        bug.affected,
        f"{figures.found} of {len(figures.affected)}" if figures.affected else _NOT_YET,
        figures.median_min if figures.affected else "",
        "" if runs_per_hour is None else f"{runs_per_hour:.0f}",
        bug.fixed,
        _false_alarms(figures),
    )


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


def _bug_row(figures: Figures) -> str:
    bug = figures.bug
    return _row(
        f"`{bug.id}`",
        bug.meaning,
        ", ".join(f"`{anomaly}`" for anomaly in bug.anomalies),
        f"`{bug.workload}`",
        f"`{' '.join(bug.flags)}`" if bug.flags else "none",
        f"{figures.budget_s / 60:g}",
    )


def _contributions(contributions: Sequence[Contribution]) -> list[str]:
    if not contributions:
        return []
    return [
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
        "",
    ]


def _found(figures: Figures) -> str:
    if not figures.affected:
        return _NOT_YET
    return f"{figures.found} of {len(figures.affected)}, {figures.median_min}"

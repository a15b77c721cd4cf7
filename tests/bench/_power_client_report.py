"""The figures of `bench power --set clients`, for the console and for docs/results/power.md."""

from collections.abc import Iterator, Sequence

from tests.bench._client_bugs import CLIENT_BUGS
from tests.bench._goals import Goal
from tests.bench._power_clients import ClientBench, ClientResult

_PARTS = ((False, "known", 18), (True, "fresh", 6))
"""Whether the bugs are held out, their name, and how many should be found."""
_MISSES = {
    "nothing": "No run has the bug's evidence, or a violation of its kind",
    "happened": "A run has the bug's evidence, but no violation of its kind",
    "other": "A run has a violation of the bug's kind, but not its evidence",
    "also fixed": "The fixed release showed the same",
    "unconfirmed": "The bug showed, but the fixed release has not been run",
    "not measured": "Not measured",
}


def client_goals(results: Sequence[ClientResult]) -> Iterator[Goal]:
    """Yield the goal of each part that `results` has in full."""
    for is_held_out, name, goal in _PARTS:
        part = [each for each in results if each.bug.is_held_out == is_held_out]
        if len(part) == sum(bug.is_held_out == is_held_out for bug in CLIENT_BUGS.values()):
            found = sum(each.outcome == "found" for each in part)
            yield Goal(name=f"{name} client bugs found", measured=found, at_least=goal)


def client_report(bench: ClientBench, other_checkouts: Sequence[str] = ()) -> str:
    """Return Markdown with the figure of each part, and then those of `other_checkouts`."""
    blocks = []
    for checkout in ("", *other_checkouts):
        for is_held_out, name, _ in _PARTS:
            part = [each for each in bench.results(checkout) if each.bug.is_held_out == is_held_out]
            commits = {each.affected.commit for each in part if each.affected}
            figure = f"{sum(each.outcome == 'found' for each in part)} of {len(part)} {name} bugs"
            left = sum(each.outcome in ("not measured", "unconfirmed") for each in part)
            rest = f" This is incomplete: {left} have no result yet." * bool(left)
            if commits and checkout:
                blocks += [f"For comparison, commit {checkout} found {figure}.{rest}", _table(part)]
            elif commits:
                pooled = f" The trials pool {len(commits)} commits." * (len(commits) > 1)
                blocks += [f"**{figure} found.**{pooled}{rest}", _table(part)]
            elif not checkout:
                blocks.append(f"**The {len(part)} {name} bugs have not been measured.**")
    return "\n\n".join(blocks)


def _table(results: Sequence[ClientResult]) -> str:
    """List the finds, and the misses by cause."""
    rows = ["| result | count | bugs |", "|---|---|---|"]
    for outcome, text in {"found": "Found", **_MISSES}.items():
        if ids := [f"`{each.bug.id}`" for each in results if each.outcome == outcome]:
            rows.append(f"| {text} | {len(ids)} | {', '.join(ids)} |")
    return "\n".join(rows)

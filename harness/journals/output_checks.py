"""What follows from the damage to each output that a user's queries did or did not notice."""

from collections.abc import Sequence

from harness.core.app.model import AppSpec
from harness.core.app.outputs import output_text
from harness.core.app.queries import table_name
from harness.core.support.text import visible
from harness.journals.verdict_sections import OutputCheck

_DAMAGES = {
    "emptied": "the loss of all records",
    "removed": "a lost record",
    "removed-earlier": "a lost earlier record",
    "repeated": "a repeated record",
}


def why_blind(checks: Sequence[OutputCheck], spec: AppSpec) -> str:
    """Return why the queries could not show a loss, or "".

    They must notice one lost record in each output that has any, unless --app-require leaves it
    out or lists an alternative that they do notice.
    """
    noticed = {each["output"] for each in checks if "removed" in each["noticed"]}
    blind = {each["output"]: each for each in checks if each["records"]}
    blind = {name: each for name, each in blind.items() if name not in noticed}
    rule = spec.required or [[name] for name in spec.outputs]
    lost = [name for names in rule if noticed.isdisjoint(names) for name in names if name in blind]
    if noticed and not lost:
        return ""
    name = next(iter(lost or blind), spec.outputs[0])
    advice = (
        "No query reads it. Read it in --app-actual"
        if name in blind and not blind[name]["is_read"]
        else "Take the rows of --app-actual from it, and those of --app-expect from the input"
    )
    loss = f"all of {output_text([name])} were"
    if name in blind and "emptied" in blind[name]["noticed"]:
        loss = f"one record of {output_text([name])} were"
        advice = "Compare ids, counts or sums, without a tolerance that hides one record"
    others = ",".join(table_name(each) for each in spec.outputs if each in noticed)
    optional = f", or leave it unchecked with --app-require {others}" * bool(others)
    return f"The queries would not notice if {loss} lost. {advice}{optional}."


def check_line(checks: Sequence[OutputCheck]) -> str:
    """Return one line that says what the queries would notice, and what they would not."""
    # A summary truncates long lines, so the outputs without any check come first.
    ordered = sorted(checks, key=lambda check: check["is_read"])
    return visible(" ".join(map(_sentence, ordered)), 2000)


def _sentence(check: OutputCheck) -> str:
    output = output_text([check["output"]])
    if not check["is_read"]:
        return f"Nothing checks {output}."
    if not check["records"]:
        return f"The queries could not be tested on {output}, which was empty in the baseline."
    noticed, unnoticed = check["noticed"], check["unnoticed"]
    # The larger loss goes without saying if the smaller one has the same outcome.
    own = noticed if "removed" in noticed else unnoticed
    implied = {"emptied", "removed-earlier"}.intersection(own)
    names = _DAMAGES
    if "removed" in noticed and "removed-earlier" in unnoticed:
        names = {**names, "removed": "a lost last record"}

    def listed(damages: Sequence[str], last_word: str) -> str:
        fields = [each.removeprefix("changed ") for each in damages if each not in names]
        items = [names[each] for each in damages if each in names and each not in implied]
        items += [f"a changed {_joined(fields, 'or')}"] if fields else []
        return _joined(items, last_word)

    seen, unseen = listed(noticed, "and"), listed(unnoticed, "or")
    but = f", but not {unseen}" if seen and unseen else ""
    return f"In {output}, the queries would notice {seen or 'nothing'}{but}."


def _joined(items: Sequence[str], last_word: str) -> str:
    return f" {last_word} ".join(filter(None, [", ".join(items[:-1]), *items[-1:]]))

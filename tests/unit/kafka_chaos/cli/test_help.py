"""`--help` and `--help-all` of every command."""

import re

import pytest
import typer.main
from typer.testing import CliRunner

from kafka_chaos.cli.help_pages import HELP_PAGES
from kafka_chaos.cli.main import app

ROOT = typer.main.get_command(app)
COMMANDS = {
    **{name: each for name, each in ROOT.commands.items() if name not in ("claims", "bench")},
    **{f"claims {name}": each for name, each in ROOT.commands["claims"].commands.items()},
}


def shown(name, flag):
    result = CliRunner().invoke(app, [*name.split(), flag], prog_name="kafka-chaos")
    assert result.exit_code == 0, result.output
    return result.output


def flags_of(name):
    return {each.opts[0] for each in COMMANDS[name].params if each.opts[0].startswith("--")}


def test_help_is_short_and_begins_with_examples():
    for name in COMMANDS:
        text = shown(name, "--help")

        assert len(text.splitlines()) <= 50, name
        assert f"Examples:\n  kafka-chaos {name}" in text


def test_examples_and_chosen_flags_exist():
    assert HELP_PAGES.keys() == COMMANDS.keys()
    for name, page in HELP_PAGES.items():
        named = re.findall(r"--[\w-]+", " ".join([*page.examples, page.flags or ""]))

        assert set(named) <= flags_of(name), name


@pytest.mark.parametrize("name", ["run", "search", "nightly"])
def test_help_all_shows_the_flags_that_help_leaves_out(name):
    listed = set(re.findall(r"^  (--[\w-]+)", shown(name, "--help-all"), re.MULTILINE))

    assert listed == flags_of(name)
    assert f"`kafka-chaos {name} --help-all` shows" in shown(name, "--help")


def test_help_all_says_which_workload_a_flag_belongs_to():
    _, section = shown("run", "--help-all").split("For --workload share_group:\n")

    assert "--lock-duration" in section.partition("\n\n")[0]


@pytest.mark.parametrize("name", COMMANDS)
def test_every_switch_is_turned_on_by_its_name_alone(name):
    command = COMMANDS[name]
    switches = [each for each in command.params if getattr(each, "is_flag", False)]
    for switch in switches:
        context = command.make_context(
            name,
            [switch.opts[0]],
            parent=typer.Context(ROOT, **ROOT.context_settings),
            resilient_parsing=True,
        )

        assert context.args == [], switch.name
        assert "on" not in context.params.values(), switch.name

"""The generated sections of docs/reference/faults.md."""

import re
from dataclasses import dataclass

import pytest

from kafka_chaos.configuration.fault_reference import COMMAND, fault_section, main, updated_page
from tests.documented import ROOT

PAGE = ROOT / "docs/reference/faults.md"


@dataclass(frozen=True)
class Latency:
    """Delay packets.

    Evidence: the round trip.

    Attributes:
        ms: the delay,
            in milliseconds.
        jitter: its variation.
    """

    ms: int
    jitter: float = 0.5


def test_the_page_is_up_to_date():
    page = PAGE.read_text(encoding="utf-8")

    assert page.count("<!-- generated: ") == 4
    assert page == updated_page(page), f"Run `{COMMAND}`."


def test_the_table_of_requirements_has_every_fault_of_the_page():
    page = PAGE.read_text(encoding="utf-8")

    rows = re.findall(r"^\| \[`(\w+)`\]\(#\1\) \|", page, re.MULTILINE)

    assert rows == re.findall(r"^### ([a-z_]+)$", page, re.MULTILINE)


def test_a_section_comes_from_the_docstring_and_the_fields():
    assert fault_section("latency", Latency) == (
        "### latency\n\nDelay packets.\n\n**Evidence:** the round trip.\n\n"
        "| parameter | default | meaning |\n|---|---|---|\n"
        "| `ms` | required | the delay, in milliseconds. |\n| `jitter` | `0.5` | its variation. |\n"
    )


def test_an_undocumented_parameter_is_an_error():
    @dataclass(frozen=True)
    class Loss:
        """Drop some packets."""

        percent: int = 5

    with pytest.raises(ValueError, match="loss lacks percent"):
        fault_section("loss", Loss)


def test_the_command_replaces_only_the_marked_text(tmp_path):
    page = tmp_path / "page.md"
    page.write_text("before\n<!-- generated: events -->\nstale\n<!-- end -->\nafter\n")

    assert main([str(page)]) == 0

    text = page.read_text()
    assert text.startswith("before\n")
    assert text.endswith("<!-- end -->\nafter\n")
    assert "stale" not in text
    assert "| `leader_elected(topic, partition=0)` |" in text
    assert main([str(tmp_path / "missing.md")]) == 2

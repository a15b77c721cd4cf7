"""Patterns that every supported Python matches in the same way."""

import re

from tests.documented import ROOT

PACKAGES = ("kafka_chaos", "harness", "faults", "workloads", "verifiers", "compose")


def test_no_group_has_a_possessive_quantifier():
    """Debian 12's Python 3.11.2 gets those wrong. An atomic group around the repeat works."""
    files = (file for package in PACKAGES for file in (ROOT / package).rglob("*.py"))

    assert [file for file in files if re.search(r"(?<!\\)\)[*+?]\+", file.read_text())] == []

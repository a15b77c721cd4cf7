"""The list of client bugs has its coverage, and the adapters can run the fresh ones."""

import tomllib
from pathlib import Path

from harness.core.clients.library import ClientLibrary

BENCH = Path(__file__).resolve().parents[2] / "bench"
BUGS = tomllib.loads((BENCH / "client_bugs.toml").read_text(encoding="utf-8"))["bug"]
FRESH = tomllib.loads((BENCH / "client_bugs_fresh.toml").read_text(encoding="utf-8"))["bug"]


def distinct(key: str) -> set[str]:
    return {bug[key] for bug in BUGS}


def test_the_list_has_24_different_bugs() -> None:
    assert len(BUGS) == len(distinct("id")) == len(distinct("report")) == 24


def test_the_list_covers_six_libraries_four_languages_and_three_roles() -> None:
    assert len(distinct("library")) >= 6
    assert len(distinct("language")) >= 4
    assert distinct("role") == {"producer", "consumer", "group"}


def test_twelve_other_bugs_are_fresh_and_have_releases_that_adapters_accept() -> None:
    assert len({bug["id"] for bug in FRESH} - distinct("id")) == 12
    for bug in FRESH:
        for side in ("affected", "fixed"):
            assert ClientLibrary.parse(f"{bug['library']}:{bug[side]}").version == bug[side]

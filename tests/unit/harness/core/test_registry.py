"""A built-in that a later release adds does not break an extension with the same name."""

from importlib import metadata
from types import SimpleNamespace

import pytest

from harness.core.fault import FAULTS
from harness.core.support.registry import Registry
from verifiers.checks.checker import CHECKERS

BUILT_IN = type("RollingRestart", (), {"__module__": "faults.operations.rolling_restart"})
CUSTOM = type("RollingRestart", (), {"__module__": "my_chaos.rolling_restart"})


@pytest.mark.parametrize("entries", [(BUILT_IN, CUSTOM), (CUSTOM, BUILT_IN)])
def test_a_custom_entry_wins_in_either_order(entries, caplog):
    registry = Registry("fault", "faults", is_replaceable=True)

    for entry in entries:
        registry.register("rolling_restart")(entry)

    assert registry["rolling_restart"] is CUSTOM
    assert "replaces the built-in fault rolling_restart" in caplog.text


def test_an_entry_point_wins_over_a_built_in_that_is_already_imported(monkeypatch):
    registry = Registry("fault", "faults", is_replaceable=True)
    registry.register("latency")(BUILT_IN)
    entry_point = SimpleNamespace(load=lambda: registry.register("latency")(CUSTOM))
    monkeypatch.setattr(metadata, "entry_points", lambda group: [entry_point])

    assert registry["latency"] is CUSTOM


def test_a_checker_cannot_be_replaced():
    CHECKERS.load()

    with pytest.raises(ValueError, match="is taken by"):
        CHECKERS.register("lost-write")(CUSTOM)


def test_the_example_fault_of_the_last_release_keeps_its_name(monkeypatch):
    FAULTS.load()
    monkeypatch.setattr(FAULTS, "_entries", dict(FAULTS._entries))

    FAULTS.register("rolling_restart")(CUSTOM)

    assert FAULTS["rolling_restart"] is CUSTOM

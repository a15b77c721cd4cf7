"""Released extensions keep working when a built-in takes their name or number."""

import json
import subprocess
import sys

import pytest

EXTENSIONS = """
import json
from dataclasses import dataclass
from itertools import islice

from kafka_chaos import Claim, Evidence, Expectation, claim, fault
from kafka_chaos.expectations import loses

NAMES = ("latency", "rolling_restart", "reassign", "crash_at", "connection_reset", "request_hold")
for name in NAMES:

    @fault(name)
    @dataclass(frozen=True)
    class Custom:
        def inject(self, cluster, victims):
            return Evidence("inject", observed=True)

        def heal(self, cluster, victims):
            return Evidence("heal", observed=True)


@claim("mine")
def mine():
    expects = (Expectation(words="loses", test=loses("alone")),)
    return Claim(number=70, sentence="It loses.", source="", script=print, expects=expects)
"""

LOOK_UP = """
from harness.core.fault import FAULTS
from kafka_chaos.lab.claim import find_claim

print(json.dumps([FAULTS["reassign"].__module__, find_claim("70")[0]]))
"""

SEARCH = """
from kafka_chaos.campaigns.search.campaign import Search
from kafka_chaos.campaigns.search.swarm import checks_of_swarm
from kafka_chaos.configuration.setting_text import read_flags
from harness.core.schedule import scheduled_faults
from tests.scenarios import scenario_of

flags = {"scenario": "search"}
checks = checks_of_swarm(scenario_of(flags))
cells = islice(Search(settings=read_flags(flags), kafka="4.4.0", seed=7).cells(), 8)
faults = [fault for cell in cells for fault in scheduled_faults(cell.run.scenario.schedule)]
asked = scheduled_faults(scenario_of(flags | {"faults": "rolling_restart"}).schedule)
modules = [sorted({type(fault).__module__ for fault in each}) for each in (faults, asked)]
print(json.dumps([sorted(checks), *modules]))
"""


def run(program):
    done = subprocess.run(
        [sys.executable, "-c", EXTENSIONS + program], capture_output=True, text=True
    )
    if done.returncode:
        pytest.fail(done.stderr)
    return json.loads(done.stdout), done.stderr


def test_a_custom_name_or_number_wins_with_a_warning():
    found, warnings = run(LOOK_UP)

    assert found == ["__main__", "mine"]
    assert "__main__.Custom replaces the built-in fault reassign." in warnings
    assert "have the number 70, which selects mine" in warnings


@pytest.mark.nightly
def test_a_search_uses_a_custom_fault_with_a_built_in_name_only_if_asked():
    (checks, chosen, asked), _ = run(SEARCH)

    assert "rate limit" in checks
    assert "packet delay" not in checks
    assert len(chosen) > 8
    assert "__main__" not in chosen
    assert asked == ["__main__"]

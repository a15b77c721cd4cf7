"""A setting is declared once, and a workload's settings and samples are in its own module."""

import json
import subprocess
import sys
from dataclasses import dataclass
from itertools import chain

import pytest

import workloads
from harness.core.settings import record
from harness.core.settings.declaration import setting, settings_in
from harness.core.settings.record import all_settings, settings
from harness.core.workload import WORKLOADS
from kafka_chaos.campaigns.search.sampled_settings import (
    BROKER_SAMPLES,
    CLUSTER_SAMPLES,
    run_samples,
)
from kafka_chaos.campaigns.search.steering import FULL_SPEED, OPENINGS, RECIPES
from kafka_chaos.campaigns.search.swarm import DESTRUCTIVE, FAMILIES
from kafka_chaos.configuration.setting_text import read_flags, write_flags

NEW_WORKLOAD = '''
from dataclasses import dataclass
from typing import ClassVar

from harness.core.settings.declaration import setting
from harness.core.settings.samples import Sample
from harness.core.workload import workload
from workloads.send_poll import SendPoll


@workload("expiring")
@dataclass(frozen=True, slots=True, kw_only=True)
class Expiring(SendPoll):
    """Send records that expire."""

    search_samples: ClassVar = (
        Sample("expiry_s", (2.0, 60.0), why="records expire during a fault"),
        Sample("producers", (), why="the default is enough"),
    )

    expiry_s: float = setting(10.0, "Lifetime of a record.", name="expire_after")
'''

PROGRAM = """
import json, os, sys
import workloads

workloads.__path__.append(os.getcwd())
workloads.WITH_FLAGS += ("expiring",)

from typer.testing import CliRunner
from kafka_chaos.cli.main import app
from kafka_chaos.cli.scenario_file import scenario_flags
from tests.scenarios import scenario_of

def invoke(*args, **variables):
    result = CliRunner().invoke(app, args, env={"COLUMNS": "200", **variables})
    return [result.exit_code, result.output, str(result.exception)]

seen = {"help": invoke("plan", "--help-all")}
seen["imported"] = sorted({"confluent_kafka", "pydantic", "pyspark"} & set(sys.modules))
from tests.unit.search_fixture import sampled
from kafka_chaos.cli.settings_reference import files
seen["plan"] = invoke("plan", "--workload", "expiring", "--expire-after", "3s")
seen["other_workload"] = invoke("plan", KAFKA_CHAOS_EXPIRE_AFTER="3s")
seen["file"] = scenario_flags(scenario_of({"workload": "expiring", "expire_after": "1500ms"}))
seen["pages"] = sorted(name for name, text in files().items() if "expire-after" in text)
runs = [sampled({"workload": "expiring"}, n, kafka="4.3.1") for n in range(20)]
seen["expiry_s"] = sorted({scenario_of(flags).workload.expiry_s for flags in runs})
seen["sampled"] = sorted(runs[0])
print(json.dumps(seen))
"""


def test_a_new_workload_brings_its_flag_and_its_samples(tmp_path):
    (tmp_path / "expiring.py").write_text(NEW_WORKLOAD)

    done = subprocess.run(
        [sys.executable, "-c", PROGRAM], cwd=tmp_path, capture_output=True, text=True, check=False
    )

    assert done.returncode == 0, done.stderr
    seen = json.loads(done.stdout)
    for text in ("For --workload expiring", "--expire-after", "Lifetime of a record."):
        assert text in seen["help"][1]
    assert seen["imported"] == []
    assert seen["plan"][0] == 0
    assert "has no expiry_s" in "".join(seen["other_workload"][1:])
    assert seen["file"]["expire-after"] == "1.5s"
    assert len(seen["pages"]) == 3
    assert seen["expiry_s"] == [2.0, 60.0]
    assert "record_size" in seen["sampled"]
    assert not {"producers", "idle_partitions", "rate"} & set(seen["sampled"])


def built_in():
    return {n: kind for n, kind in WORKLOADS.items() if kind.__module__.startswith("workloads.")}


def test_the_command_line_has_every_declared_setting():
    declared = {each for kind in built_in().values() for each in settings_in(kind).values()}

    assert declared <= all_settings().keys()
    assert set(workloads.WITH_FLAGS) <= built_in().keys()


def test_every_sample_has_the_type_of_its_setting():
    assert all(sample.why and sample.values for sample in BROKER_SAMPLES)
    for name, kind in built_in().items():
        dependents = [each for sample in run_samples(name) for each in sample.then]
        for sample in (*CLUSTER_SAMPLES, *run_samples(name), *dependents):
            assert sample.why
            for chosen in (settings(**{sample.name: value}) for value in sample.values):
                assert repr(read_flags(write_flags(chosen))) == repr(chosen)
                assert chosen.workload.keys() <= settings_in(kind).keys()


def test_what_a_search_stores_is_read_as_the_same_record():
    faults = settings(faults=(*chain(*FAMILIES), *DESTRUCTIVE))

    for recipe in (*OPENINGS.values(), *RECIPES.values(), FULL_SPEED):
        steps = tuple(chain(*recipe.tour.values())) or None
        chosen = faults | recipe.settings.replace(patterns=recipe.patterns or None, steps=steps)
        assert read_flags(json.loads(json.dumps(write_flags(chosen)))) == chosen


def test_a_record_rejects_a_name_that_is_no_setting():
    with pytest.raises(KeyError, match="rate"):
        settings(rate=300)


@pytest.mark.parametrize("text", [{"duration_s": "30s"}, {"faults": "gc_pause"}, {"tiered": "on"}])
def test_a_record_rejects_the_text_of_a_flag(text):
    with pytest.raises(TypeError, match="cannot be"):
        settings(**text)


@pytest.mark.parametrize(
    ("field", "name", "other"),
    [
        ("pause_for_s", "idle_partitions", "--idle-partitions"),
        ("quiet_s", "pause", "--idle-partitions"),
        ("pause_for_s", "duration", "--duration"),
    ],
)
def test_a_conflicting_setting_is_rejected(field, name, other, monkeypatch):
    members = {"__annotations__": {field: float}, field: setting(0.0, "Help.", name=name)}
    (added,) = settings_in(dataclass(type("Other", (), members))).values()
    users = {**record.workloads_by_setting(), added: ["other"]}
    monkeypatch.setattr(record, "workloads_by_setting", lambda: users)

    with pytest.raises(ValueError, match=f"of other conflicts with {other}"):
        all_settings.__wrapped__()

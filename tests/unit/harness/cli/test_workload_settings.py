"""A workload declares its flags and search samples in its own module."""

import hashlib
import json
import subprocess
import sys
from dataclasses import dataclass

import pytest

import workloads
from harness.campaigns.search.sampled_settings import (
    BROKER_SAMPLES,
    CLUSTER_SAMPLES,
    FETCH_BYTES,
    OFFSETS_CODEC,
    RUN_SAMPLES,
    pair_probabilities,
    run_samples,
    sample_flags,
)
from harness.cli.settings import BY_NAME, workload_settings
from harness.core.workload import WORKLOADS
from harness.core.workload_settings import Flag, declared_flags, declared_samples
from workloads.send_poll import SendPoll

NEW_WORKLOAD = '''
from dataclasses import dataclass
from typing import ClassVar

from harness.core.workload import workload
from harness.core.workload_settings import Flag, Sample
from workloads.send_poll import SendPoll


@workload("expiring")
@dataclass(frozen=True, slots=True, kw_only=True)
class Expiring(SendPoll):
    """Send records that expire."""

    cli_flags: ClassVar = (Flag("expire_after", "Lifetime of a record.", field="expiry_s"),)
    search_samples: ClassVar = (
        Sample("expire_after", ("2s", "1m"), why="records expire during a fault"),
        Sample("producers", (), why="the default is enough"),
    )

    expiry_s: float = 10.0
'''

PROGRAM = """
import json, os, sys
import workloads

workloads.__path__.append(os.getcwd())
workloads.WITH_FLAGS += ("expiring",)

from typer.testing import CliRunner
from harness.campaigns.search.sampled_settings import sample_flags
from harness.cli.main import app
from harness.cli.settings import flags_of, scenario_of

def invoke(*args):
    result = CliRunner().invoke(app, args, env={"COLUMNS": "200"})
    return [result.exit_code, result.output, str(result.exception)]

seen = {"help": invoke("plan", "--help-all")}
seen["imported"] = sorted({"confluent_kafka", "pydantic", "pyspark"} & set(sys.modules))
seen["plan"] = invoke("plan", "--workload", "expiring", "--expire-after", "3s")
seen["other_workload"] = invoke("plan", "--expire-after", "3s")
seen["file"] = flags_of(scenario_of({"workload": "expiring", "expire_after": "1500ms"}))
sampled = [
    sample_flags({"workload": "expiring"}, f"7/{n}", clusters="7", cluster=0, kafka="4.3.1")
    for n in range(20)
]
seen["expiry_s"] = sorted({scenario_of(flags).workload.expiry_s for flags in sampled})
seen["sampled"] = sorted(sampled[0])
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
    assert seen["expiry_s"] == [2.0, 60.0]
    assert "record_size" in seen["sampled"]
    assert not {"producers", "quiet", "rate"} & set(seen["sampled"])


def built_in():
    return {n: kind for n, kind in WORKLOADS.items() if kind.__module__.startswith("workloads.")}


def test_the_command_line_has_every_declared_flag():
    with_flags = {name for name, kind in built_in().items() if "cli_flags" in vars(kind)}

    assert with_flags == set(workloads.WITH_FLAGS)


def test_every_sample_is_a_valid_value_of_a_setting():
    assert all(sample.why and sample.values for sample in BROKER_SAMPLES)
    for name, kind in built_in().items():
        flags = {flag.name for flag in (*declared_flags(kind), *RUN_SAMPLES)} | {"client"}
        dependents = [each for sample in run_samples(name) for each in sample.then]
        for sample in (*CLUSTER_SAMPLES, *run_samples(name), *dependents):
            assert sample.why
            for value in sample.values:
                if value is not None:
                    BY_NAME[sample.name].check(value)
        assert {sample.name for sample in declared_samples(kind)} <= flags


@pytest.mark.parametrize(
    ("flag", "message"),
    [
        (Flag("quiet", "Same name.", field="pause_s"), "--idle-partitions of the workload other"),
        (Flag("pause", "Same field.", field="quiet_s"), "conflicts with --idle-partitions"),
        (Flag("duration", "A general setting.", field="pause_s"), "conflicts with --duration"),
        (Flag("pause", "No such field."), "has no field pause"),
    ],
)
def test_a_conflicting_flag_is_rejected(flag, message):
    @dataclass
    class Other:
        cli_flags = (flag,)
        pause_s: float = 0.0
        quiet_s: float = 0.0

    with pytest.raises(ValueError, match=message):
        workload_settings({"send_poll": SendPoll, "other": Other})


@pytest.mark.parametrize(
    ("workload", "digest"),
    [
        (None, "88486f2e1fce6c3a"),
        ("send_poll", "3e39a187b7e1e082"),
        ("transactional", "70fbf56d2c3c1edc"),
        ("consumer_group", "20468acbaa901711"),
        ("none", "6cc24c8defa90e79"),
    ],
)
def test_a_seed_keeps_sampling_the_same_settings(workload, digest):
    user_flags, sampled = {"workload": workload}, []

    for kafka in ("0.10.2.2", "3.9.1", "4.3.1"):
        for n in range(30):
            flags = sample_flags(user_flags, f"7/{n}", clusters="7", cluster=n, kafka=kafka)
            # The digests are older than these samples, which must not shift the others.
            flags.pop("feature", None)
            flags.pop("log_dirs", None)
            later = (FETCH_BYTES.name, OFFSETS_CODEC.name)
            flags["broker_config"] = [t for t in flags["broker_config"] if not t.startswith(later)]
            sampled.append((flags, pair_probabilities(flags, user_flags, kafka=kafka)))

    assert hashlib.sha256(json.dumps(sampled).encode()).hexdigest()[:16] == digest

"""Campaigns keep the JSON keys of the last release, and resume the stores that it wrote."""

import json
import re
from pathlib import Path

import pytest

from harness.core.secrets import commands as command_secrets
from harness.core.version import DEFAULT_KAFKA
from tests import stored_runs
from tests.documented import ROOT
from tests.unit.campaign_commands import (
    COMMANDS,
    STORED_FILES,
    identify,
    output_keys,
    run_until_interrupted,
)
from tests.unit.campaign_fixture import any_version, machine

__all__ = ["any_version", "machine"]

pytestmark = pytest.mark.usefixtures("any_version")

RELEASE = json.loads((ROOT / "tests/unit/release_campaigns.json").read_text("utf-8"))
# A run lists a flag only if it has a value, and the first runs of a search leave these unset.
UNSET = {
    "search": {
        f"{place}.flags.{name}"
        for place in ("runs", "found", "settings")
        for name in ("quiet", "producer_life")
    }
}


@pytest.mark.parametrize("name", COMMANDS)
def test_json_keys_and_junit_names_of_the_release_remain(invoke, machine, name):
    current = output_keys(invoke, machine, name)

    for output, keys in RELEASE[name]["keys"].items():
        version = "4.3.1" if name == "night-file" else DEFAULT_KAFKA
        missing = set(keys.replace("4.3.1", version).split("|")) - set(current[output])
        assert missing - UNSET.get(name, set()) == set(), output


def restore(name):
    for file, text in RELEASE[name]["store"].items():
        path = Path("runs", file)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")


@pytest.mark.parametrize("name", COMMANDS)
def test_a_store_of_the_release_resumes_at_the_interrupted_run(invoke, machine, name):
    restore(name)

    run_until_interrupted(invoke, machine, name, "--resume", runs=0)

    assert [identify(runner) for runner in machine.runners] == [RELEASE[name]["resumes_with"]]
    assert len(list(Path("runs").glob("*/matrix.json"))) == 1
    assert machine.runners[0].run.cluster.kafka == "4.3.1"


SEARCH_FLAGS = "--duration 0.5m --rate 60 --idle-partitions 3s --broker-config num.io.threads=2"


@pytest.mark.parametrize(
    ("name", "command"),
    [
        (stored_runs.NIGHT, "nightly runs/night.yaml --seed 7"),
        (stored_runs.NIGHT, "nightly"),
        (stored_runs.SEARCH, f"search --seed 7 {SEARCH_FLAGS}"),
    ],
)
def test_a_real_campaign_of_format_1_keeps_its_results_and_continues(
    invoke, machine, monkeypatch, name, command
):
    stored_runs.unpack(name, Path()).rename("runs")
    (results,) = Path("runs").glob("*/runs.jsonl")
    earlier = [json.loads(line)["run"] for line in results.read_text().splitlines()]
    monkeypatch.setitem(COMMANDS, "own", (*command.split(), "--budget", "1h"))

    out, _ = run_until_interrupted(invoke, machine, "own", "--resume", "--json", runs=1)

    runs = json.loads(out)["runs"]
    assert [run["run"] for run in runs[: len(earlier)]] == earlier
    assert [run["number"] for run in runs[: len(earlier) + 1]] == [*range(1, len(earlier) + 2)]
    assert machine.runners[0].run.scenario.workload.quiet_s in (3, 5)
    assert len(list(Path("runs").glob("*/matrix.json"))) == 1
    if name == stored_runs.NIGHT:
        assert len(Path("runs/nights.jsonl").read_text().splitlines()) == len(runs)


def test_a_campaign_keeps_its_default_version_beside_a_newer_campaign(invoke, machine):
    restore("search")
    (old,) = Path("runs").glob("*/matrix.json")
    newer = Path("runs", "30000101T000000-search-8", "matrix.json")
    newer.parent.mkdir()
    newer.write_text(json.dumps({"seed": 8, "default_kafka": DEFAULT_KAFKA}))

    run_until_interrupted(invoke, machine, "search", "--resume", runs=0)

    assert machine.runners[0].run.cluster.kafka == json.loads(old.read_text())["kafka"]


@pytest.mark.parametrize("command", ["nightly n.yaml --budget 1h", "search --budget 1h", "matrix"])
def test_a_campaign_that_stored_passwords_resumes(invoke, machine, monkeypatch, command):
    settings = {
        "app": "./w --token tiger1",
        "app-input": "in",
        "app-dump": "PGPASSWORD=tiger2 psql",
        "faults": "own_command(./a, ./b --token tiger3, ./c)",
    }
    varied = {"app": [settings["app"], "./v --token tiger4"], "faults": [settings["faults"]]}
    Path("n.yaml").write_text(json.dumps(settings | varied))
    flags = [] if "nightly" in command else [f"--{k}={v}" for k, v in settings.items()]
    monkeypatch.setitem(COMMANDS, "own", (*command.split(), "--seed", "7", *flags))
    monkeypatch.setattr(command_secrets, "_passwords", {})
    run_until_interrupted(invoke, machine, "own")
    for path in (path for name in STORED_FILES for path in Path("runs").glob(name)):
        assert "tiger" not in path.read_text()
        text = re.sub(r'"format": \d+,\s*', "", path.read_text())
        path.write_text(command_secrets.with_passwords(text))
    monkeypatch.setattr(command_secrets, "_passwords", {})

    out, err = run_until_interrupted(invoke, machine, "own", "--resume", "--json", runs=0)

    (made,) = Path("runs").glob("*/made.jsonl")
    first, second, _, resumed = (json.loads(s)["settings"] for s in made.read_text().splitlines())
    assert resumed not in (first, second)
    assert "tiger" not in made.read_text()
    assert "tiger" not in out + err


def edit_stored_matrix(edit):
    restore("matrix")
    (path,) = Path("runs").glob("*/matrix.json")
    stored = json.loads(path.read_text())
    edit(stored)
    path.write_text(json.dumps(stored))


def test_a_matrix_resumes_if_it_lacks_fields_that_were_added_since(invoke, machine):
    def remove_fields(stored):
        del stored["client"], stored["cluster"]["kafka"], stored["cluster"]["heap_mib"]
        del stored["damage"]["steps"][1]["fault"]["parameters"]["quiet"]
        stored["workload"]["what"] = stored["workload"]["what"].replace(" headers=0,", "")
        for cell in stored["cells"][2:]:
            del cell["linger_ms"]

    edit_stored_matrix(remove_fields)

    run_until_interrupted(invoke, machine, "matrix", "--resume", runs=0)

    assert [identify(runner) for runner in machine.runners] == [RELEASE["matrix"]["resumes_with"]]


@pytest.mark.parametrize(
    "edit",
    [
        lambda stored: stored["cluster"].update(heap_mib=512),
        lambda stored: stored["workload"].update(what="SendPoll(partitions=1, headers=2)"),
        lambda stored: stored["workload"].update(what="Transactional(partitions=1)"),
        lambda stored: stored["workload"].update(what="<Custom at 0x1>"),
        lambda stored: stored["damage"]["steps"][1]["fault"]["parameters"].update(quiet=True),
        lambda stored: stored["cells"][0].update(kafka="3.9.1"),
    ],
)
def test_a_matrix_with_another_value_is_not_resumed(invoke, machine, edit):
    edit_stored_matrix(edit)

    _, _, err = invoke(*COMMANDS["matrix"], "--store", "runs", "--resume")

    assert "Cannot resume" in err
    assert machine.runners == []

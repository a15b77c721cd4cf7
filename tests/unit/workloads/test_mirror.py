"""The settings of a run with MirrorMaker."""

import json
from itertools import islice
from pathlib import Path

import pytest
from typer.testing import CliRunner

from faults.mirror_kill import MirrorKill
from harness.core.errors import UsageError
from harness.core.fault import fault_traits
from harness.core.mirror import MirrorSpec
from harness.core.scenario import SCENARIOS
from harness.core.schedule import scheduled_faults
from harness.core.settings.record import settings
from kafka_chaos.campaigns.narrowing.bisect import on_release
from kafka_chaos.campaigns.search.campaign import Search
from kafka_chaos.campaigns.search.sampled_settings import run_samples
from kafka_chaos.cli.file_kinds import reject_other_kind
from kafka_chaos.cli.main import app
from kafka_chaos.configuration.gaps import gap_lines
from tests.mirror_files import FLOW, PLANTED, properties, strimzi
from tests.scenarios import scenario_of

EXAMPLE = Path(__file__).parents[3] / "examples" / "mirror" / "mm2.properties"


@pytest.fixture
def scenario(tmp_path):
    def with_file(text=None, **flags):
        if text is not None:
            (tmp_path / "mm2.properties").write_text(text)
            flags["mirror_config"] = str(tmp_path / "mm2.properties")
        return scenario_of({"mirror_maker": "4.4.0", **flags})

    return with_file


def test_the_flag_chooses_the_scenario(scenario):
    assert (scenario().name, scenario().workload.mirror) == ("mirror", MirrorSpec(release="4.4.0"))
    assert not scenario(mirror_maker="2.6.3").workload.mirror.syncs_groups


def test_the_file_decides_what_is_promised(scenario):
    spec = scenario(EXAMPLE.read_text()).workload.mirror
    plain = scenario(FLOW + "a.exactly.once.source.support = enabled").workload.mirror

    assert (spec.source, spec.target) == ("west", "east")
    assert (spec.is_exactly_once, spec.reads_committed, spec.syncs_groups) == (True, True, True)
    assert (plain.is_exactly_once, plain.reads_committed, plain.syncs_groups) == (False,) * 3


@pytest.mark.parametrize(
    ("text", "flags", "message"),
    [
        (None, {"mirror_maker": "2.3.1"}, "from 2.4.0 on"),
        (None, {"mirror_maker": "latest"}, "from 2.4.0 on"),
        (None, {"mirror_config": "/no/such/file"}, "cannot be read"),
        (None, {"faults": "disk_wipe"}, "must lose nothing"),
        (None, {"unclean_election": "on"}, "must lose nothing"),
        (None, {"security": "ssl"}, "in plaintext"),
        (None, {"kafka": "2.3.1"}, "need --kafka 2.4.0"),
        (None, {"topic_config": ["retention.ms=5000"]}, "must lose nothing"),
        ("name = connector", {}, "enables no flow"),
    ],
)
def test_what_cannot_be_tested_is_refused(scenario, text, flags, message):
    with pytest.raises(UsageError, match=message):
        scenario(text, **flags)


def test_a_compose_file_is_refused_without_asking_for_a_release(scenario):
    compose = EXAMPLE.parents[1] / "compose.yaml"

    with pytest.raises(UsageError, match="two built-in clusters"):
        scenario(compose=[str(compose)])


def test_weak_acks_cannot_be_valid(scenario):
    assert gap_lines(scenario(FLOW + "a.producer.acks = 1")) == []
    assert "with acks=1" in gap_lines(scenario(FLOW + "b.producer.acks = 1"))[0]


def test_validate_names_the_flow_and_each_key(tmp_path):
    (file := tmp_path / "mm2.properties").write_text(properties("b->a.enabled = true"))

    done = CliRunner().invoke(
        app, ["validate", "--mirror-maker", "4.4.0", "--mirror-config", str(file), "--json"]
    )

    mirror = json.loads(done.stdout)["mirror"]
    assert (mirror["other_flows"], mirror["keys"]["a->b.enabled"]) == (["b->a"], "honoured")
    assert "MirrorMaker 4.4.0 copies a->b at least once" in done.output
    assert PLANTED not in done.output


def test_strimzis_resource_as_the_scenario_gets_flags_that_work(tmp_path):
    (file := tmp_path / "mirror.yaml").write_text(f"apiVersion: v1\nkind: Secret\n---\n{strimzi()}")

    with pytest.raises(UsageError, match="a configuration of MirrorMaker") as error:
        reject_other_kind(file, expected="scenario file", advice="")

    flags = str(error.value).partition("write ")[2].removesuffix(".").split()
    assert CliRunner().invoke(app, ["validate", *flags]).exit_code == 0


@pytest.mark.parametrize("flags", [{"faults": "mirror_kill"}, {"workload": "mirror"}])
def test_a_mirror_needs_its_release(flags):
    with pytest.raises(UsageError, match="give --mirror-maker"):
        scenario_of(flags)


def test_bisect_changes_the_mirror_and_not_the_clusters(scenario):
    changed = on_release(scenario(), "3.4.0")

    assert (changed.workload.mirror.release, changed.cluster) == ("3.4.0", scenario().cluster)


def test_a_search_has_faults_on_the_mirror_and_none_that_destroy_data():
    given = settings(scenario="search", workload_name="mirror", mirror_maker="4.4.0")
    search = Search(settings=given, kafka="4.4.0", seed=7)

    for cell in islice(search.cells(), 3):
        faults = list(scheduled_faults(cell.run.scenario.schedule))
        assert any(isinstance(fault, MirrorKill) for fault in faults)
        assert not any(fault_traits(fault).destroys_data for fault in faults)


def test_a_search_aims_only_at_partitions_that_exist():
    aimed_at = [getattr(each, "partition", 0) for each in SCENARIOS["search"]().schedule.targets]

    (sample,) = (each for each in run_samples("mirror") if each.name == "partitions")

    assert min(sample.values) > max(aimed_at) > 0

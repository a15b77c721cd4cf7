"""The settings of a run with MirrorMaker, and the properties that it gets."""

from itertools import islice
from pathlib import Path

import pytest

from faults.mirror_kill import MirrorKill
from harness.campaigns.narrowing.bisect import on_release
from harness.campaigns.search.campaign import Search
from harness.campaigns.search.sampled_settings import run_samples
from harness.core.errors import UsageError
from harness.core.fault import fault_traits
from harness.core.mirror import MirrorSpec
from harness.core.scenario import SCENARIOS
from harness.core.schedule import scheduled_faults
from harness.core.settings.record import settings
from harness.parsers.mirror_properties import run_properties
from tests.scenarios import scenario_of

EXAMPLE = Path(__file__).parents[3] / "examples" / "mirror" / "mm2.properties"
FLOW = "clusters = a, b\na->b.enabled = true\n"


@pytest.fixture
def scenario(tmp_path):
    def with_file(text=None, **flags):
        if text is not None:
            (tmp_path / "mm2.properties").write_text(text)
            flags["mirror_config"] = str(tmp_path / "mm2.properties")
        return scenario_of({"mirror_maker": "4.4.0", **flags})

    return with_file


def properties(scenario):
    return run_properties(scenario.workload.mirror, {"a": "one:1", "b": "two:2"}, ["x.y"], 3)


def test_the_flag_chooses_the_scenario(scenario):
    assert (scenario().name, scenario().workload.mirror) == ("mirror", MirrorSpec(release="4.4.0"))
    assert not scenario(mirror_maker="2.6.3").workload.mirror.syncs_groups


def test_the_file_decides_what_is_promised(scenario):
    spec = scenario(EXAMPLE.read_text()).workload.mirror
    plain = scenario(FLOW + "a.exactly.once.source.support = enabled").workload.mirror

    assert (spec.source, spec.target) == ("west", "east")
    assert (spec.is_exactly_once, spec.reads_committed, spec.syncs_groups) == (True, True, True)
    assert (plain.is_exactly_once, plain.reads_committed, plain.syncs_groups) == (False,) * 3


def test_no_address_or_login_of_the_file_is_used(scenario):
    private = (
        "a.bootstrap.servers", "a.consumer.bootstrap.servers", "a->b.target.bootstrap.servers",
        "c.bootstrap.servers", "b.sasl.jaas.config", "ssl.key.password", "config.providers",
        "b.rest.advertised.host.name", "listeners", "metric.reporters", "a->b.topics",
    )  # fmt: skip
    kept = {"offset.lag.max": "0", "offset-syncs.topic.location": "target", "tasks.max": "3"}
    lines = [f"{key} = {text}" for key, text in (dict.fromkeys(private, "private") | kept).items()]

    used, changed = properties(scenario(FLOW + "\n".join(lines)))

    assert "private" not in used.values()
    assert set(changed) == {*private, "clusters"}
    assert kept.items() <= used.items()
    assert (used["a.bootstrap.servers"], used["a->b.topics"]) == ("one:1", r"x\.y")


@pytest.mark.parametrize(("given", "used"), [(None, "1000"), ("300000", "1000"), ("0", "0")])
def test_the_delay_of_a_rebalance_is_short_and_only_the_user_turns_it_off(scenario, given, used):
    key = "b.scheduled.rebalance.max.delay.ms"

    assert properties(scenario(FLOW + f"{key} = {given}" * bool(given)))[0][key] == used


@pytest.mark.parametrize(
    ("text", "flags", "message"),
    [
        (None, {"mirror_maker": "2.3.1"}, "from 2.4.0 on"),
        (None, {"mirror_maker": "latest"}, "from 2.4.0 on"),
        (None, {"mirror_config": "/no/such/file"}, "cannot be read"),
        (None, {"faults": "disk_wipe"}, "must lose nothing"),
        (None, {"unclean_election": "on"}, "must lose nothing"),
        (None, {"security": "ssl"}, "in plaintext"),
        (None, {"topic_config": ["retention.ms=5000"]}, "must lose nothing"),
        (FLOW + "a->b.transforms = mask", {}, "has transforms"),
        (FLOW + "emit.checkpoints.interval.seconds = -1", {}, "no group could fail over"),
        (FLOW + "b.producer.acks = 0", {}, "Set acks=all"),
        ("name = connector", {}, "enables no flow"),
        (FLOW + "emit.checkpoints.enabled = false", {}, "no group could fail over"),
        (EXAMPLE.read_text(), {"mirror_maker": "3.4.1"}, "no exactly-once mode"),
    ],
)
def test_what_cannot_be_tested_is_refused(scenario, text, flags, message):
    with pytest.raises(UsageError, match=message):
        scenario(text, **flags)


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

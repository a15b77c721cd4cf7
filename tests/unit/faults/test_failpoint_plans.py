"""The definitions of failpoints, and how plans choose and store them."""

import json
from dataclasses import replace

import pytest
from typer.testing import CliRunner

from faults.failpoints.catalog import built_in_failpoints
from faults.pause_at import PauseAt
from faults.scheduling.targets import Controller, FollowerOf, LeaderOf, TransactionCoordinatorOf
from harness.core.deployment.needs import cluster_to_start
from harness.core.errors import UsageError
from harness.core.fault import brief
from harness.core.schedule import Script
from harness.run.nemesis import plan, plan_json
from kafka_chaos.cli.main import app
from kafka_chaos.cli.scenario_file import read_scenario_file, scenario_text
from kafka_chaos.configuration.descriptions import parse_fault, parse_step
from kafka_chaos.configuration.failpoint_file import read_failpoints
from kafka_chaos.configuration.fault_reference import updated_page
from tests.failpoint_page import PAGE, documented
from tests.scenarios import configured, document_of

POINTS = built_in_failpoints()
ALL = ("crash_at", "pause_at", "io_error_at")
MINORS = ["0.10.2", "0.11.0", "1.0", "1.1"] + [
    f"{major}.{minor}" for major, count in ((2, 9), (3, 10), (4, 6)) for minor in range(count)
]


def steps_of(*faults, scenario="mixed", **overrides):
    return plan(configured(scenario, faults=faults, duration_s=1200, **overrides), 1)


def points_of(*faults, **overrides):
    return {step.fault.point for step in steps_of(*faults, **overrides)}


@pytest.mark.parametrize(
    ("fault", "own", "expected"),
    [
        ("crash_at", (), None),
        ("crash_at", (("auto.leader.rebalance.enable", "true"),), "true"),
        ("broker_kill", (), "true"),
    ],
)
def test_kafka_moves_no_leader_away_from_the_failpoints_of_a_mix(fault, own, expected):
    scenario = configured("search", faults=(fault,), cluster={"config": own})

    assert dict(scenario.cluster.config).get("auto.leader.rebalance.enable") == expected


def test_the_page_is_up_to_date():
    assert PAGE.read_text() == updated_page(PAGE.read_text()), "Run `make pages`."


def test_the_list_has_every_point():
    listed = CliRunner().invoke(app, ["list", "failpoints", "--json"])

    assert json.loads(listed.stdout).keys() == POINTS.keys()
    assert len(POINTS) >= 15


@pytest.mark.parametrize("point", POINTS.values(), ids=POINTS)
def test_a_point_has_one_site_in_every_version_since_its_first(point):
    def sites(kafka):
        mode = "zookeeper" if MINORS.index(kafka) < MINORS.index("3.3") else "kraft"
        return sum("remember" not in site.rule for site in point.sites_in(kafka, mode))

    counts = [sites(kafka) for kafka in MINORS]

    assert counts == sorted(counts)
    assert counts[-1] == 1


def test_the_seed_chooses_only_points_that_the_workload_reaches():
    idle = {"high_watermark_checkpoint", "log_recovery", "metadata_committed"}
    writes = {"leader_after_append", "before_high_watermark", "follower_after_append", "log_append"}

    assert points_of("crash_at", scenario="up") == idle
    assert points_of("crash_at") == idle | writes
    assert points_of("crash_at", workload_name="share_group") == idle | writes
    assert points_of("crash_at", workload_name="transactional") - idle - writes == {
        "after_prepare_commit",
        "between_markers",
    }
    assert points_of("pause_at", workload_name="consumer_group") - idle - writes == {
        "after_offset_commit"
    }
    assert points_of("io_error_at") == {"high_watermark_checkpoint", "log_append"}
    assert "metadata_committed" not in points_of("crash_at", cluster={"kafka": "0.10.2.2"})
    assert points_of("crash_at(topic=orders)") == writes | {"log_recovery"}


@pytest.mark.parametrize(
    ("point", "target"),
    [
        ("leader_after_append", LeaderOf),
        ("follower_after_append", FollowerOf),
        ("metadata_committed", Controller),
        ("after_prepare_commit", TransactionCoordinatorOf),
    ],
)
@pytest.mark.parametrize("is_named", [False, True])
def test_a_mix_gives_each_point_a_target_with_its_role(point, target, is_named):
    steps = steps_of(
        f"crash_at({point})" if is_named else "crash_at", workload_name="transactional"
    )

    assert {type(step.target) for step in steps if step.fault.point == point} == {target}


def test_a_broker_that_may_have_no_replica_is_not_a_target():
    steps = steps_of("io_error_at", workload={"partitions": 1, "producers": 1})

    assert {type(step.target) for step in steps} == {LeaderOf, FollowerOf}


def test_the_user_s_targets_are_kept():
    steps = steps_of("crash_at", targets=("follower_of",), workload_name="transactional")

    assert {step.target for step in steps} == {FollowerOf("orders")}
    assert {POINTS[step.fault.point].role for step in steps} == {"follower", "replica"}


def test_a_plan_resolves_to_itself():
    scenario = configured("mixed", faults=ALL, duration_s=300)
    steps = plan(scenario, 3)

    assert plan(replace(scenario, schedule=Script(script=steps)), 4) == steps


@pytest.mark.parametrize(("own", "expected"), [((), "3000"), ((("log.roll.ms", "9"),), "9")])
def test_a_point_adds_the_broker_properties_that_it_needs(own, expected):
    overrides = dict(faults=("crash_at(segment_roll)",), cluster={"config": own})

    assert (
        dict(cluster_to_start(configured("mixed", **overrides)).config)["log.roll.ms"] == expected
    )


@pytest.mark.parametrize(
    ("fault", "cluster", "error"),
    [
        ("crash_at(log_apend)", {}, "Did you mean 'log_append'"),
        ("crash_at(between_markers)", {}, "use --workload transactional"),
        ("crash_at(producer_snapshot)", {"kafka": "0.10.2.2"}, r"lacks .* \(0.11 and later\)"),
        ("crash_at(metadata_committed)", {"kafka": "3.9.1", "metadata": "zookeeper"}, "KRaft"),
        ("io_error_at", {"kafka": "0.11.0.3"}, "needs 1.0 or later"),
        ("io_error_at(becoming_leader)", {}, "not a disk operation"),
        ("pause_at(isr_change_sent, topic=orders)", {}, "leave out topic="),
        ("pause_at(log_append, partition=1)", {}, "needs its topic"),
        ("pause_at(log_append, skip=-1)", {}, "0 or more"),
        ("pause_at", {"bootstrap": "127.0.0.1:1"}, "outside Docker do not support pause_at"),
    ],
)
def test_a_fault_that_cannot_work_is_rejected_before_the_start(fault, cluster, error):
    with pytest.raises(UsageError, match=error):
        steps_of(fault, cluster=cluster)


def test_a_custom_point_survives_the_deletion_of_its_file(tmp_path):
    path = tmp_path / "points.yaml"
    path.write_text(documented("points.yaml"))
    text = f"pause_at(before_isr_shrink, file={path})"
    scenario = configured("mixed", faults=(text,))
    steps, definition = plan(scenario, 1), read_failpoints(path)["before_isr_shrink"]
    path.unlink()
    shrunk = tmp_path / "shrunk.yaml"
    shrunk.write_text(scenario_text(replace(scenario, schedule=Script(script=steps)), 1))

    stored = document_of(scenario)["faults"]["faults"]
    assert plan(configured("mixed", faults=tuple(stored)), 1) == steps
    assert tuple(map(parse_step, json.loads(plan_json(scenario, 1))["steps"])) == steps
    assert tuple(map(parse_step, read_scenario_file(shrunk).steps)) == steps
    assert brief(steps[0].fault) == f"pause_at(before_isr_shrink, file={path})"
    assert steps[0].fault.failpoint == PauseAt("before_isr_shrink", definition=definition).failpoint


def point(site="", **keys):
    lines = "".join(f"\n  {key}: {value}" for key, value in keys.items())
    return (
        f"own:\n  meaning: Own.\n  sites:\n    - class: a.B\n      method: c\n      {site}{lines}"
    )


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("", ":1:1: A failpoint file must map"),
        ("- own", ":1:1: A failpoint file must map"),
        ("own: [", "is not YAML"),
        ("own: 1", ":1:1: The failpoint own must be a mapping"),
        ("own: {meaning: x}", "needs its sites"),
        ("own: {meaning: x, sites: []}", "one or more sites"),
        ("own: {meaning: x, sites: [{class: B, method: c}]}", "class name with its package"),
        (point().replace("own", "Own"), "not a failpoint name"),
        (point().replace("own", "1"), "not a failpoint name"),
        (point().replace("own", "log_append"), "is built in"),
        (point().replace("own", "other"), "has no failpoint 'own'. It defines other"),
        (point("conditon: x"), ":6:7: A site has no conditon. Did you mean condition"),
        (point("at: middle"), ":6:7: at must be entry or exit"),
        (point(r'condition: "a\nDO b"'), "one line"),
        (point("since: 4\n      before: 3.9"), ":7:7: The version range .* is empty"),
        (point(role="boss"), ":7:3: role must be one of"),
        (point(io_error="maybe"), "true or false"),
        (point(broker_config="[a]"), "must map broker properties"),
    ],
)
def test_a_mistake_in_a_file_is_reported_with_its_place(tmp_path, text, error):
    (tmp_path / "points.yaml").write_text(text)

    with pytest.raises(UsageError, match=error):
        parse_fault(f"crash_at(own, file={tmp_path}/points.yaml)")


def test_a_missing_file_is_a_usage_error(tmp_path):
    with pytest.raises(UsageError, match=r"failpoint file .* cannot be read"):
        parse_fault(f"crash_at(own, file={tmp_path}/absent.yaml)")


@pytest.mark.parametrize("kafka", ["0.10.2.2", "0.11.0.3"])
def test_the_documented_scenario_can_be_planned(tmp_path, kafka):
    (tmp_path / "kip101.yaml").write_text(documented("kip101.yaml"))

    planned = CliRunner().invoke(app, ["plan", str(tmp_path / "kip101.yaml"), "--kafka", kafka])

    assert "pause_at(follower_after_truncation" in planned.stdout, planned.exception

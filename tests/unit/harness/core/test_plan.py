"""Schedules: the same seed gives the same plan, byte for byte, and never too much at once."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from faults.broker_kill import BrokerKill
from faults.link import Link
from faults.partition import Partition
from faults.power_loss import PowerLoss
from faults.scheduling.events import (
    CoordinatorElected,
    GroupRebalances,
    TransactionCoordinatorElected,
)
from faults.scheduling.targets import (
    BrokerOfId,
    CoordinatorOf,
    FollowerOf,
    IsrDownTo,
    LeaderAndFollower,
    LeaderOf,
    Minority,
    TransactionCoordinatorOf,
)
from faults.support import checks
from harness.core import schedule
from harness.core.contract import Contract
from harness.core.coordinators import OFFSETS_TOPIC
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.fault import Fault, Target
from harness.core.kafka.time_limits import detection_timeouts_s
from harness.core.scenario import SCENARIOS, Step
from harness.core.schedule import Mix, Script
from harness.core.workload import TimeLimited
from harness.run.nemesis import plan, plan_json, with_run_ids
from harness.run.scenario_run import ScenarioRun
from kafka_chaos.configuration.descriptions import parse_fault, parse_target
from tests.scenarios import configured, restored
from workloads.consumer_group import ConsumerGroup
from workloads.send_poll import SendPoll
from workloads.transactional import Transactional

PLANS = """
import sys
from tests.scenarios import configured
from harness.core.scenario import SCENARIOS
from harness.run.nemesis import plan_json
app = dict(workload={"app": "./a", "app_input": "in", "app_output": "out"})
needs = dict(app=app, checklist=app, mirror=dict(workload={"mirror_maker": "4.4.0"}))
asked = [(name, needs.get(name, {})) for name in SCENARIOS]
for name, overrides in [*asked, ("mixed", dict(workload_name="consumer_group"))]:
    scenario = configured(name, **overrides)
    sys.stdout.write(plan_json(scenario, 7))
"""


def test_the_same_seed_gives_the_same_bytes_in_another_process() -> None:
    root = str(Path(schedule.__file__).parents[2])
    texts = [
        subprocess.run(
            [sys.executable, "-c", PLANS],
            capture_output=True,
            check=True,
            # The order of sets and of their like must not show.
            env={**os.environ, "PYTHONPATH": root, "PYTHONHASHSEED": hash_seed},
        ).stdout
        for hash_seed in ("1", "2")
    ]

    assert texts[0] == texts[1]
    assert texts[0].count(b'"scenario":') == len(SCENARIOS) + 1


def test_another_seed_gives_another_plan() -> None:
    scenario = configured("mixed")

    assert len({str(plan(scenario, seed)) for seed in range(20)}) == 20


@pytest.mark.parametrize("seed", range(30))
def test_a_minute_of_the_default_mix_has_every_fault(seed: int) -> None:
    steps = plan(configured("mixed"), seed)

    assert {type(step.fault).__name__ for step in steps} == {
        "BrokerKill",
        "BrokerPause",
        "GcPause",
        "Partition",
    }


@pytest.mark.parametrize("seed", range(30))
@pytest.mark.parametrize("gap_s", [0.5, 3.0])
def test_faults_of_a_mix_never_overlap_and_end_in_time(gap_s: float, seed: int) -> None:
    mix = Mix(faults=(BrokerKill(), Partition()), targets=(LeaderOf("orders"),), gap_s=gap_s)

    steps = mix.steps(seed, 100)

    ends = [step.at_s + step.hold_s for step in steps]
    starts = [step.at_s for step in steps]
    assert starts[0] >= mix.gap_s - 0.1
    assert all(end + mix.gap_s - 0.2 <= start for end, start in zip(ends, starts[1:]))  # noqa: B905
    assert ends[-1] <= 100.1


def test_shorter_gaps_leave_time_for_more_faults() -> None:
    plain = plan(configured("mixed", duration_s=300), 1)

    assert len(plan(configured("mixed", duration_s=300, gap_s=0.5), 1)) > len(plain)


def test_a_gap_below_nothing_is_refused() -> None:
    with pytest.raises(UsageError, match="gap must be 0 or more, not -1 s"):
        configured("mixed", gap_s=-1)


@pytest.mark.parametrize("seed", range(5))
def test_only_link_faults_target_pairs(seed: int) -> None:
    scenario = configured("mixed", faults=("link", "broker_kill"), duration_s=120)

    for step in plan(scenario, seed):
        assert isinstance(step.target, LeaderAndFollower) == isinstance(step.fault, Link)


def test_a_mix_without_a_pair_for_its_link_is_refused() -> None:
    with pytest.raises(UsageError, match="fits Link"):
        Mix(faults=(Link(),), targets=(LeaderOf("orders"),))


def test_a_link_without_a_second_replica_is_refused() -> None:
    alone = {"replication_factor": 1, "min_isr": 1}

    with pytest.raises(UsageError, match="leader and a follower"):
        configured("mixed", faults=("link",), contract=alone)


@pytest.mark.parametrize(
    ("text", "fault"),
    [
        ("link(direction=forth,min_bytes=200)", Link(direction="forth", min_bytes=200)),
        ("power_loss(topic=orders,partition=0)", PowerLoss(topic="orders", partition=0)),
    ],
)
def test_a_fault_is_read_from_its_words(text: str, fault: Fault) -> None:
    assert parse_fault(text) == fault


def test_an_unknown_fault_parameter_is_rejected_with_the_choices() -> None:
    with pytest.raises(UsageError, match="it has direction, listener, min_bytes"):
        parse_fault("link(hits_pairs=true)")


@pytest.mark.parametrize(
    ("text", "target"),
    [
        ("leader_of", LeaderOf("payments")),
        ("leader_of(orders, 2)", LeaderOf("orders", 2)),
        ("leader_of(partition=2)", LeaderOf("payments", 2)),
        ("isr_down_to(1)", IsrDownTo(1, "payments")),
        ("id(3)", BrokerOfId(3)),
        ("minority", Minority()),
    ],
)
def test_a_target_is_read_from_its_words(text: str, target: Target) -> None:
    assert parse_target(text, topic="payments") == target


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("id", "needs node_id: write id"),
        ("id(1,2)", "'2' in 'id.1,2.' is one value too many: the target id has node_id"),
        ("leader_of(orders,topic=orders)", "one value too many"),
        ("leader_off", "leader_of"),
        ("leader_of(", "is not a valid target: write name"),
    ],
)
def test_an_unknown_target_is_rejected_with_a_message(text: str, words: str) -> None:
    with pytest.raises(UsageError, match=words):
        parse_target(text)


def test_targets_and_holds_follow_the_settings_and_are_repeatable() -> None:
    asked = dict(targets=("id(2)", "leader_of(partition=1)"), hold_s=(2.0, 3.0))

    scenario = configured("mixed", **asked)
    again = restored(scenario)

    steps = plan(scenario, 7)
    assert {step.target for step in steps} == {BrokerOfId(2), LeaderOf("orders", 1)}
    assert all(2 <= step.hold_s <= 3 for step in steps)
    assert plan_json(again, 7) == plan_json(scenario, 7)


@pytest.mark.parametrize(
    ("workload", "text", "target"),
    [
        ("consumer_group", "coordinator_of", CoordinatorOf("payments-group")),
        ("consumer_group", "coordinator_of(other)", CoordinatorOf("other")),
        ("transactional", "transaction_coordinator_of", TransactionCoordinatorOf("transactor-0")),
        ("send_poll", "coordinator_of(orders-subscribers)", CoordinatorOf("orders-subscribers")),
        ("send_poll", "leader_of(__consumer_offsets)", LeaderOf(OFFSETS_TOPIC)),
    ],
)
def test_a_target_that_names_no_group_or_id_has_that_of_the_workload(
    workload: str, text: str, target: Target
) -> None:
    asked = dict(
        workload_name=workload, workload={"topic": "payments"}, targets=(text, "follower_of")
    )

    scenario = configured("mixed", **asked)

    assert isinstance(scenario.schedule, Mix)
    assert scenario.schedule.targets == (target, FollowerOf("payments"))
    assert plan_json(restored(scenario), 7) == plan_json(scenario, 7)


@pytest.mark.parametrize(
    ("workload", "text", "words"),
    [
        (
            "send_poll",
            "coordinator_of",
            "coordinator_of in --targets needs the run's group, and "
            "the workload send_poll has none: write coordinator_of.group=…., or choose another",
        ),
        ("transactional", "coordinator_of", "the workload transactional has none"),
        ("consumer_group", "transaction_coordinator_of", "the run's transactional id, and"),
    ],
)
def test_a_target_of_a_group_or_id_that_there_is_not_is_refused(
    workload: str, text: str, words: str
) -> None:
    with pytest.raises(UsageError, match=words):
        configured("mixed", workload_name=workload, targets=(text,))


STEPS = (
    {"fault": "broker_kill", "target": "coordinator_of", "hold_s": 5},
    {"fault": "broker_kill", "target": "random", "hold_s": 5,
     "after": {"event": "coordinator_elected"}},
    {"fault": "broker_kill", "target": "random", "hold_s": 5,
     "after": {"event": {"name": "group_rebalances", "parameters": {"group": None}}}},
)  # fmt: skip


def test_steps_that_name_no_group_have_that_of_the_workload() -> None:
    scenario = configured("mixed", workload_name="consumer_group", steps=STEPS)

    first, second, third = plan(scenario, 7)
    assert first.target == CoordinatorOf("orders-group")
    assert second.after is not None
    assert second.after.event == CoordinatorElected("orders-group")
    assert third.after is not None
    assert third.after.event == GroupRebalances("orders-group")


def test_steps_that_name_no_transactional_id_have_the_first_of_the_workload() -> None:
    event = {"event": "transaction_coordinator_elected"}
    steps = ({**STEPS[1], "after": event},)

    scenario = configured("mixed", workload_name="transactional", steps=steps)

    (step,) = plan(scenario, 7)
    assert step.after is not None
    assert step.after.event == TransactionCoordinatorElected("transactor-0")


def test_a_run_aims_at_the_id_that_its_producer_uses_and_leaves_a_users_id_alone() -> None:
    own = {"fault": "broker_kill", "target": "transaction_coordinator_of", "hold_s": 5}
    steps = (
        {**own, "after": {"event": "transaction_coordinator_elected"}},
        {**own, "target": "transaction_coordinator_of(transactional_id=billing)"},
    )
    scenario = configured("mixed", workload_name="transactional", steps=steps)

    first, second = with_run_ids(plan(scenario, 7), scenario, "a1b2")

    assert first.target == TransactionCoordinatorOf("a1b2-transactor-0")
    assert first.after.event == TransactionCoordinatorElected("a1b2-transactor-0")
    assert second.target == TransactionCoordinatorOf("billing")


@pytest.mark.parametrize("step", STEPS)
def test_a_step_that_speaks_of_a_group_that_there_is_not_is_refused(
    step: dict[str, object],
) -> None:
    with pytest.raises(UsageError, match="in a step needs the run's group"):
        configured("mixed", steps=(step,))


@pytest.mark.parametrize(
    ("workload", "own"),
    [
        ("send_poll", set()),
        ("consumer_group", {CoordinatorOf("orders-group")}),
        ("transactional", {TransactionCoordinatorOf("transactor-0")}),
    ],
)
def test_a_search_hits_the_coordinators_that_there_are(workload: str, own: set[Target]) -> None:
    scenario = configured("search", workload_name=workload)

    assert isinstance(scenario.schedule, Mix)
    targets = set(scenario.schedule.targets)
    everywhere = configured("search").schedule
    assert isinstance(everywhere, Mix)
    assert targets - set(everywhere.targets) == own
    hit = {step.target for seed in range(100) for step in plan(scenario, seed)}
    assert own <= hit


def test_a_script_takes_no_targets() -> None:
    with pytest.raises(UsageError, match="which --targets and --hold cannot change"):
        configured("weak_spots", targets=("all",), hold_s=(1.0, 2.0))


def test_most_holds_of_the_default_mix_pass_a_limit_of_its_cluster() -> None:
    scenario = configured("mixed")

    limits = detection_timeouts_s(scenario.cluster)
    holds = [step.hold_s for seed in range(50) for step in plan(scenario, seed)]

    assert limits == (3.0, 4.5)
    assert sum(hold >= limits[0] for hold in holds) > 0.7 * len(holds)
    assert any(hold < limits[0] for hold in holds)
    assert any(hold > 2 * limits[1] for hold in holds)


@pytest.mark.parametrize(("kafka", "limits"), [("0.10.2.2", (4.0, 4.5)), ("3.9.1", (3.0, 4.5))])
def test_short_limits_are_those_of_the_version(kafka: str, limits: tuple[float, ...]) -> None:
    scenario = configured("mixed", cluster={"kafka": kafka})

    assert detection_timeouts_s(scenario.cluster) == limits


@pytest.mark.parametrize(
    ("kafka", "limits"),
    [("0.10.2.2", (6.0, 15.0)), ("2.8.2", (18.0, 45.0)), ("4.3.1", (9.0, 45.0))],
)
def test_without_settings_the_limits_are_the_defaults_of_the_version(
    kafka: str, limits: tuple[float, ...]
) -> None:
    assert detection_timeouts_s(ClusterSpec(kafka=kafka)) == limits


def test_a_broker_with_short_heartbeats_does_not_exit_while_the_harness_waits_for_it() -> None:
    config = dict(configured("mixed").cluster.config)

    assert int(config["initial.broker.registration.timeout.ms"]) > 1000 * checks._RESTART_S


def test_user_settings_override_the_short_timeouts() -> None:
    longer = {"config": (("broker.session.timeout.ms", "7000"),)}

    scenario = configured("mixed", cluster=longer)

    assert detection_timeouts_s(scenario.cluster) == (7.0, 4.5)


@pytest.mark.parametrize("seed", range(5))
def test_limits_too_long_for_a_run_are_not_drawn_around(seed: int) -> None:
    mix = Mix(faults=(BrokerKill(),), targets=(LeaderOf("orders"),), limits_s=(9.0, 45.0))

    assert all(4 <= step.hold_s <= 8 for step in mix.steps(seed, 60))
    assert any(step.hold_s > 9 for step in mix.steps(seed, 120))


@pytest.mark.parametrize(
    ("workload", "contract", "limits"),
    [
        (SendPoll(), Contract(), (5.0, 6.0, 10.0, 120.0)),
        (SendPoll(subscribers=0), Contract(), (5.0, 10.0, 120.0)),
        # One damage for all contracts, or their runs could not be compared.
        (SendPoll(), Contract(acks="0"), (5.0, 6.0, 10.0, 120.0)),
        (SendPoll(), Contract(acks="1", delivery_timeout_ms=8000), (2.0, 6.0, 8.0, 10.0)),
        (SendPoll(subscribers=0), Contract(request_timeout_ms=3000), (3.0, 10.0, 120.0)),
        (ConsumerGroup(), Contract(), (5.0, 6.0, 10.0, 120.0)),
        # The brokers decide on the session, and are asked for the same.
        (ConsumerGroup(assignor="consumer"), Contract(), (5.0, 6.0, 10.0, 120.0)),
        (Transactional(timeout_s=20), Contract(), (5.0, 6.0, 10.0, 20.0)),
    ],
)
def test_a_workload_reports_the_limits_of_its_clients(
    workload: TimeLimited, contract: Contract, limits: tuple[float, ...]
) -> None:
    assert workload.limits_s(contract) == limits


@pytest.mark.parametrize(("name", "limits"), [("search", (5.0, 6.0, 10.0, 60.0)), ("mixed", ())])
def test_a_search_draws_around_the_limits_of_the_workloads_clients(
    name: str, limits: tuple[float, ...]
) -> None:
    scenario = configured(name, workload_name="transactional")

    assert isinstance(scenario.schedule, Mix)
    assert scenario.schedule.client_limits_s == limits


def test_every_fault_of_the_suites_mix_has_its_turn() -> None:
    faults = ("broker_kill", "partition(listener=replication)", "broker_pause", "gc_pause")
    scenario = configured("mixed", faults=faults, duration_s=48)

    assert len({step.fault for step in plan(scenario, 7)}) == len(faults)


@pytest.mark.parametrize(
    ("cluster", "clients"), [((1.0,), (10.0, 11.0, 12.0)), ((1.0, 1.1, 1.2), (10.0,))]
)
def test_half_of_the_holds_go_by_clients_whichever_limits_are_more(
    cluster: tuple[float, ...], clients: tuple[float, ...]
) -> None:
    mix = Mix(
        faults=(BrokerKill(),),
        targets=(LeaderOf("orders"),),
        limits_s=cluster,
        client_limits_s=(*clients, 900.0),
    )

    holds = [step.hold_s for seed in range(20) for step in mix.steps(seed, 1000)]

    assert max(holds) <= 2.5 * max(clients)
    by_clients = sum(hold > 4 for hold in holds)
    assert 0.45 * len(holds) < by_clients < 0.55 * len(holds)


def test_holds_go_by_the_cluster_alone_where_a_run_is_too_short_for_all_clients() -> None:
    mix = Mix(
        faults=(BrokerKill(),),
        targets=(LeaderOf("orders"),),
        limits_s=(3.0,),
        client_limits_s=(60.0,),
    )

    assert all(1.5 <= step.hold_s <= 7.5 for seed in range(20) for step in mix.steps(seed, 60))


@pytest.mark.parametrize("wrong", [{"limits_s": ()}, {"client_limits_s": (5.0, 0.0)}])
def test_a_limit_of_no_time_is_refused(wrong: dict[str, tuple[float, ...]]) -> None:
    with pytest.raises(UsageError, match="A mix needs timeouts"):
        Mix(faults=(BrokerKill(),), targets=(LeaderOf("orders"),), **wrong)  # type: ignore[arg-type]


def test_a_run_too_short_for_one_fault_is_refused() -> None:
    with pytest.raises(UsageError, match="too short"):
        plan(configured("mixed", duration_s=3), 7)


def test_whether_a_run_is_too_short_is_not_a_matter_of_its_seed() -> None:
    mix = Mix(faults=(BrokerKill(),), targets=(LeaderOf("orders"),), hold_s=(2.0, 20.0))

    assert all(mix.steps(seed, 20) for seed in range(200))
    with pytest.raises(UsageError, match=r"too short .* --duration 6s"):
        mix.steps(1, 4)


def test_a_run_too_short_for_its_script_is_refused() -> None:
    step = Step(at_s=5, fault=BrokerKill(), target=LeaderOf("orders"), hold_s=10)

    with pytest.raises(UsageError, match="needs 15 s"):
        Script(script=(step,)).steps(1, 10)


def test_a_script_rejects_other_faults() -> None:
    with pytest.raises(UsageError, match="has fixed steps"):
        configured("leader_cut_and_kill", faults=("broker_kill",))


def test_more_replicas_than_brokers_are_refused() -> None:
    with pytest.raises(UsageError, match="needs as many brokers"):
        configured("mixed", cluster={"brokers": 2})


def test_a_setting_that_the_workload_lacks_is_refused() -> None:
    with pytest.raises(UsageError, match="has no colour"):
        configured("mixed", workload={"colour": "blue"})


def test_only_acks_all_may_lose_nothing_under_the_control() -> None:
    for acks, provoked in (("0", {"lost-write"}), ("1", {"lost-write"}), ("all", set())):
        scenario = configured("leader_cut_and_kill", contract={"acks": acks})
        assert scenario.provokes(scenario.contract) == provoked


def test_a_single_node_is_never_partitioned() -> None:
    scenario = configured(
        "mixed",
        cluster={"brokers": 1},
        contract={"replication_factor": 1, "min_isr": 1},
    )

    steps = plan(scenario, 7)

    assert not any(isinstance(step.fault, Partition) for step in steps)
    assert not any(isinstance(step.target, FollowerOf) for step in steps)


def test_cutting_the_links_of_a_single_node_is_refused() -> None:
    with pytest.raises(UsageError, match="no links to partition"):
        configured(
            "mixed",
            cluster={"brokers": 1},
            contract={"replication_factor": 1, "min_isr": 1},
            faults=("partition",),
        )


def test_another_workload_keeps_the_topic_that_the_scenario_speaks_of() -> None:
    scenario = configured(
        "leader_cut_and_kill",
        contract={"acks": "all"},
        workload_name="transactional",
        workload={"producers": 3},
    )

    assert scenario.workload == Transactional(topic="orders", partitions=1, producers=3)


def test_a_workload_that_there_is_not_is_refused_with_those_that_there_are() -> None:
    with pytest.raises(UsageError, match=r"no workload 'transactionl'\. Did you mean 'transac"):
        configured("mixed", workload_name="transactionl")


@pytest.mark.parametrize(
    ("contract", "kafka", "message"),
    [
        ({"acks": "1"}, "4.3.1", "acks=1"),
        ({"acks": "all", "idempotence": False}, "4.3.1", "idempotent"),
        ({"acks": "all"}, "0.10.2.2", "which need 0.11 or later"),
    ],
)
def test_transactions_need_idempotence_and_a_kafka_that_knows_them(
    contract: dict[str, object], kafka: str, message: str
) -> None:
    with pytest.raises(UsageError, match=message):
        configured(
            "mixed",
            workload_name="transactional",
            contract=contract,
            cluster={"kafka": kafka},
        )


def test_run_json_lists_the_read_uncommitted_clients() -> None:
    scenario = configured("mixed", workload_name="transactional")

    told = ScenarioRun(scenario).described()

    assert told["workload"] == "transactional"
    isolation = {client["process"]: client["isolation"] for client in told["clients"]}
    assert isolation == {
        0: None,
        1: None,
        2: "read_committed",
        100: "read_committed",
        150: "read_uncommitted",
        200: "read_committed",
        300: "read_committed",
        301: "read_committed",
    }

"""Programs written against the first release keep working, with a DeprecationWarning."""

import importlib
import subprocess
import sys
from dataclasses import replace
from types import SimpleNamespace

import pytest
from confluent_kafka import KafkaError

from harness.cluster.kafka_cluster import KafkaCluster
from harness.core.cluster import Lease
from harness.core.errors import PreconditionUnmet, WaitTimeout
from harness.core.scenario import SCENARIOS
from harness.deprecated.modules import REMOVED_MODULES, REMOVED_NAMES
from harness.lab.claim import find_claim
from kafka_chaos import (
    BrokerKill,
    Circumstances,
    Contract,
    GcPause,
    HistoryUnreadable,
    Lab,
    Mix,
    RandomBroker,
)
from tests.unit.fake_cluster import FakeCluster

ALIASES = [
    (module, name)
    for module, names in {**REMOVED_MODULES, **REMOVED_NAMES}.items()
    for name in names
]

OLD_CLAIM = """
from verifiers.checking.story import send_story
from harness.claim import Claim, Expectation, claim, find_claim, session_timeout
from harness.expectations import loses
from harness.lab import Lab

@claim("old-style")
def old_style():
    return Claim(
        number=900, sentence="It loses.", source="", script=lambda lab: None, settle_s=30,
        expects=(Expectation(words="loses", test=loses("alone")),),
        config=lambda kafka: session_timeout(kafka, 6),
    )

_, found = find_claim("old-style")
print(found.full_isr_within_s, found.config("2.8.2"))
"""


@pytest.mark.parametrize(("module", "name"), ALIASES)
def test_a_moved_name_resolves_with_a_warning(module, name):
    with pytest.warns(DeprecationWarning, match=f"{module}.{name} is deprecated"):
        assert getattr(importlib.import_module(module), name) is not None


def test_a_claim_of_the_first_release_loads():
    done = subprocess.run([sys.executable, "-c", OLD_CLAIM], capture_output=True, text=True)

    assert done.stdout == "30 {'zookeeper.session.timeout.ms': '6000'}\n", done.stderr
    assert "harness.claim.Claim is deprecated: use harness.lab.claim.Claim" in done.stderr


@pytest.mark.parametrize(
    ("make", "old", "new"),
    [
        (lambda: SCENARIOS["mixed"](), "settle_s", "full_isr_within_s"),
        (lambda: find_claim("18")[1], "settle_s", "full_isr_within_s"),
        (lambda: Mix(faults=(BrokerKill(),), targets=(RandomBroker(),)), "quiet_s", "gap_s"),
    ],
)
def test_a_renamed_field_is_set_and_read_under_its_old_name(make, old, new):
    with pytest.warns(DeprecationWarning, match=new):
        changed = replace(make(), **{old: 17})

    assert getattr(changed, new) == 17
    with pytest.warns(DeprecationWarning, match=new):
        assert getattr(changed, old) == 17


@pytest.mark.usefixtures("instant_time")
def test_await_serving_waits_for_the_broker():
    cluster = FakeCluster().leased(Lease(fault_id="1", hold_s=1, limit_s=60))
    running, killed, *_ = cluster.brokers
    BrokerKill().inject(cluster, [killed])

    with pytest.warns(DeprecationWarning, match="await_answers"):
        KafkaCluster.await_serving(cluster, running, timeout_s=5)
    with pytest.warns(DeprecationWarning, match="await_answers"), pytest.raises(WaitTimeout):
        KafkaCluster.await_serving(cluster, killed, timeout_s=5)


@pytest.fixture
def lab(tmp_path):
    cluster = SimpleNamespace(leader_of=lambda *_: None, has_full_isr=lambda *_, **__: False)
    context = SimpleNamespace(
        cluster=cluster, topics=["t"], stop=None, left_down=set(), seed=1,
        partitions_added=lambda *_: None,
        run_dir=SimpleNamespace(path=tmp_path), progress=SimpleNamespace(say=print),
    )  # fmt: skip
    made = Lab(context, Contract())
    yield made
    made.finish()


@pytest.mark.parametrize("method", ["await_leader", "await_failover", "await_whole"])
def test_a_wait_of_the_lab_ends_after_its_timeout(lab, instant_time, method):
    arguments = [] if method == "await_whole" else [FakeCluster().brokers[0]]
    start = instant_time[0]

    with pytest.warns(DeprecationWarning, match=method), pytest.raises(PreconditionUnmet):
        getattr(lab, method)(*arguments, timeout_s=7)

    assert instant_time[0] - start == pytest.approx(7, abs=1)


def test_produce_and_collect_garbage_pass_their_arguments_on(lab):
    lab.producer = lambda **how: SimpleNamespace(send=lambda *args, **more: (how, args, more))
    lab.inject = lambda *args, **more: (args, more)

    with pytest.warns(DeprecationWarning, match="Lab.produce"):
        assert lab.produce("a", 3, timeout_s=9, acks="1") == (
            {"acks": "1"}, ("a", 3), {"timeout_s": 9}
        )  # fmt: skip
    with pytest.warns(DeprecationWarning, match="Lab.collect_garbage"):
        assert lab.collect_garbage("A", for_s=4) == ((GcPause(), "A"), {"hold_s": 4})


def _pytest(folder, test, *arguments):
    (folder / "test_project.py").write_text(test)
    command = [sys.executable, "-m", "pytest", "-q", "--strict-markers", *arguments]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True).stdout


def test_the_old_pytest_options_work_and_the_old_markers_skip_nothing(tmp_path):
    test = """
import pytest
@pytest.mark.docker
@pytest.mark.nightly
def test_it(pytestconfig):
    assert pytestconfig.getoption("--chaos-kafka") == "3.9.1"
    assert pytestconfig.getoption("--chaos-keep-cluster") == "failed"
"""
    output = _pytest(tmp_path, test, "--kafka-version", "3.9.1", "--keep-cluster=failed")

    assert "1 passed" in output
    assert "--kafka-version is deprecated: use --chaos-kafka" in output


def test_a_project_keeps_its_own_option_of_an_old_name(tmp_path):
    (tmp_path / "conftest.py").write_text(
        "def pytest_addoption(parser):\n    parser.addoption('--kafka-version')\n"
    )
    test = """
def test_it(pytestconfig):
    assert pytestconfig.getoption("--kafka-version") == "theirs"
    assert pytestconfig.getoption("--chaos-kafka") is None
"""
    output = _pytest(tmp_path, test, "--kafka-version", "theirs")

    assert "1 passed" in output
    assert "deprecated" not in output


def test_a_renamed_member_of_the_self_test_is_read_under_its_old_name():
    with pytest.warns(DeprecationWarning, match="self_test.run_copy.RunCopy"):
        copy_class = importlib.import_module("verifiers.planting.run_copy").RunCopy
    copy = object.__new__(copy_class)

    with pytest.warns(DeprecationWarning, match="remove_last_row"):
        assert copy.cut_last_row == copy.remove_last_row


def test_a_star_import_of_a_moved_module_gets_its_names():
    names = {}

    with pytest.warns(DeprecationWarning, match=r"faults\.targets"):
        exec("from faults.targets import *", names)  # noqa: S102 (not allowed in a function)

    assert names["BrokerOfId"].__module__ == "faults.scheduling.targets"


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_a_removed_condition_keeps_its_meaning():
    from verifiers.oracle.circumstances import LAST_KNOWN_DESTROYED, LAST_REPLICA_DESTROYED

    at = Circumstances(contract=Contract(), kafka="4.0.0", destroyed=True)

    assert LAST_REPLICA_DESTROYED.holds(at)
    assert not LAST_REPLICA_DESTROYED.holds(replace(at, kafka="4.1.0"))
    assert not LAST_KNOWN_DESTROYED.holds(at)
    assert LAST_KNOWN_DESTROYED.holds(replace(at, last_known_led=True))


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_removed_functions_of_moved_modules_work():
    from verifiers.run_folder.journal import parse_faults
    from workloads.errors import fatal_cause

    lines = [{"id": "1", "event": "decided", "time_ns": 5, "fault": "broker_kill"}, {}]
    fatal = KafkaError(KafkaError._FATAL, KafkaError(KafkaError.FENCED_INSTANCE_ID).str())

    assert fatal_cause(fatal).name() == "FENCED_INSTANCE_ID"
    assert [each.name for each in parse_faults(lines, skip_invalid=True)] == ["broker_kill"]
    with pytest.raises(HistoryUnreadable, match="line 2"):
        parse_faults(lines)

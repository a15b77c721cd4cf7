"""A checker that applies but lacks its evidence rules out VALID, unless `--skip` names it."""

import pytest

from harness.journals.quorum import QUORUM, Quorum, VoterState
from harness.journals.refusals import REFUSALS, BrokerRefusals, RefusalsSample
from harness.journals.threads import THREADS, ThreadDump
from tests.unit.evidence_fixture import complete, facts_of
from verifiers.checks.frame import Input
from verifiers.checks.selection import select_checkers
from verifiers.verdict.adequacy.rule import RuleState
from verifiers.verdict.adequacy.rules.checkers_ran import result_of

PODS = {"kubernetes": "kafka/a", "pods": {"broker_ids": [1, 2, 3], "voter_ids": [1, 2, 3]}}
OF_LOGS = {"coordinator-load-failed", "dead-thread", "log-dir-offline", "quorum-leaderless"}
OF_JVMS = {"corrupt-batch", "deadlock"}


@pytest.fixture
def given(tmp_path):
    (tmp_path / "cluster").mkdir(exist_ok=True)
    return complete(tmp_path)


def decide(given, **cluster):
    given.meta["cluster"] |= cluster
    return select_checkers(Input.RUN_FOLDER, lambda _: False, facts_of(given.evidence()))


def unread(decisions):
    return {name: each.why for name, each in decisions.items() if each.state == "not checked"}


@pytest.mark.parametrize("cluster", [{"image": "theirs"}, {"bootstrap": "a:1"}, PODS])
def test_a_cluster_without_logs_and_jvms_needs_the_skip_that_the_reasons_give(given, cluster):
    decisions = decide(given, **cluster)
    result = result_of(decisions, ())

    assert unread(decisions).keys() >= OF_LOGS | OF_JVMS | {"metadata-divergence"}
    assert result.state is RuleState.BROKEN
    flags = (reason.partition("add --skip ")[2].rstrip(".") for reason in result.reasons)
    first, *others = ",".join(flags).split(",")
    given.meta["skip"] = others
    (reason,) = result_of(decide(given), ()).reasons
    assert reason.endswith(f"To leave it out, add --skip {first}.")
    given.meta["skip"] = [first, *others]
    assert result_of(decide(given), ()).state is RuleState.HELD


def test_pods_without_agents_name_the_setting_that_reaches_the_jvms(given):
    whys = unread(decide(given, **PODS))

    assert {name for name, why in whys.items() if "--agent-image" in why} == OF_JVMS
    assert whys["dead-thread"] == "the log of node 1 was not saved"


def test_a_named_checker_is_still_executed_and_its_crash_still_counts(given):
    given.meta["skip"] = ["deadlock", "lost-write"]

    decisions = decide(given, image="theirs")

    assert (decisions["deadlock"].state, decisions["deadlock"].is_executed) == ("left out", True)
    assert (decisions["lost-write"].state, decisions["lost-write"].is_executed) == ("ran", True)
    assert "It crashed." in result_of(decisions, ["It crashed."]).reasons


def test_one_jvm_that_cannot_be_read_is_enough(given):
    dump = {"service": "s", "asked_ns": 1, "answered_ns": 2}
    dumps = [ThreadDump(node=1, pid=7, **dump), ThreadDump(node=2, why="No attach.", **dump)]
    THREADS.append(given.path, dumps)
    voter = VoterState(node=2, service="s", high_watermark=None, why="no attach")
    QUORUM.write(given.path, Quorum(voters=(voter,)))
    given.frames["voter_logs"] = [{"node": 1}]

    whys = unread(decide(given, image="theirs"))

    assert whys["deadlock"] == "the last thread dump of node 2 failed (No attach)"
    assert whys["metadata-divergence"] == "voter 2 was not read (no attach)"


@pytest.mark.parametrize(("why", "state"), [("No attach.", "not checked"), (None, "skipped")])
def test_rejected_batches_do_not_apply_to_a_broker_that_does_not_count_them(given, why, state):
    sample = RefusalsSample(asked_ns=1, brokers=(BrokerRefusals(node=1, why=why),))
    REFUSALS.append(given.path, [sample])

    assert decide(given, image="theirs")["corrupt-batch"].state == state


def test_a_limit_on_availability_that_was_never_in_force_is_not_checked(given):
    assert unread(decide(given)) == {}
    given.meta["available_within_s"] = 10

    assert unread(decide(given)).keys() == {"unavailable"}

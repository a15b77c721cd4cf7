"""The setting `stages`: what it describes, and what it rejects."""

import json
from types import SimpleNamespace

import pytest

from harness.core.app.advice import Symptom, advice_lines
from harness.core.app.case import CASES
from harness.core.app.model import DUMP, FEED
from harness.core.app.outputs import bits_of
from harness.core.app.traffic import AppProfile
from harness.core.errors import UsageError
from harness.core.settings.record import settings_of
from harness.run.app.applicability import is_shared, why_untried
from kafka_chaos.cli.file_kinds import kind_of_file
from kafka_chaos.cli.scenario_file import read_scenario_file, scenario_text
from kafka_chaos.configuration.consent import needing_consent
from kafka_chaos.configuration.stored_run import repeated
from tests.scenarios import document_of, scenario_of

PAY = {"command": "./pay", "input": "orders", "output": "payments, dead"}
STORE = {"command": "./store", "input": ["payments"], "output": "dump", "instances": 1}


def scenario(store=(), **flags):
    stages = {"store": STORE | dict(store), "pay": PAY}
    return scenario_of({"stages": json.dumps(stages), "app_dump": "./dump", **flags})


def test_the_stages_are_ordered_by_their_topics_and_describe_the_whole_path():
    workload = scenario({"guarantee": "exactly-once"}).workload
    spec = workload.application

    assert (spec.inputs, spec.links, spec.outputs) == (("orders",), ("payments",), ("dead", DUMP))
    assert [(p.name, p.input, p.upstream, p.instances, p.guarantee) for p in spec.programs] == [
        ("pay", "orders", (), 2, "at-least-once"),
        ("store", "payments", ("payments",), 1, "exactly-once"),
    ]
    assert [topic.name for topic in workload.topics(scenario().contract)] == [
        "orders",
        "payments",
        "dead",
    ]


def test_a_stage_can_take_the_feed():
    stages = {"intake": {"command": "./intake", "input": "feed", "output": "orders"}, "pay": PAY}
    spec = scenario_of({"stages": json.dumps(stages), "app_feed": "./feed"}).workload.application

    assert (spec.input, spec.links) == (FEED, ("orders",))


@pytest.mark.parametrize(
    ("store", "flags", "message"),
    [
        ({"output": "dump,orders"}, {}, "form a cycle"),
        ({"outputs": "x"}, {}, "has no setting outputs"),
        ({"service": "store"}, {}, "either a command or a service"),
        ({"command": ["./store", "./shop"]}, {}, "as one string"),
        ({"command": None, "service": "store"}, {}, "add --compose FILE"),
        ({"command": "docker run store"}, {}, "A stage ends in"),
        ({"input": ""}, {}, "needs an input"),
        ({"input": "pay ments"}, {}, "not a name"),
        ({"instances": 0}, {}, "1 to 16 instances"),
        ({"guarantee": "once"}, {}, "one of these guarantees"),
        ({"guarantee": "at-most-once"}, {}, "cannot be at-least-once"),
        ({"output": "stored"}, {}, "exactly one stage must have the output dump"),
        ({}, {"app_dump": None}, "needs app-dump"),
        ({}, {"app": "./pay"}, "has its own app"),
        ({}, {"app_input": "orders"}, "has its own app-input"),
        ({}, {"app_stage": "stroe"}, "not a stage"),
        ({}, {"app_lanes": "2"}, "cannot be used with stages"),
        ({}, {"port": 9092}, "--port cannot be used with stages"),
        ({}, {"stages": "[1]"}, "must map the name"),
        ({}, {"stages": '{"../x": {}}'}, "cannot name a stage"),
    ],
)
def test_a_wrong_pipeline_is_rejected(store, flags, message):
    with pytest.raises(UsageError, match=message):
        scenario(store, **flags)


def test_a_file_and_a_stored_run_keep_the_stages_without_their_passwords(tmp_path):
    given = scenario({"command": "./store postgres://app:hunter2@db/shop"})
    stored = {"scenario": "app", "seed": 1, "settings": document_of(given)}
    (tmp_path / "s.yaml").write_text(scenario_text(given, 1))
    file = read_scenario_file(tmp_path / "s.yaml")
    again, _ = repeated(SimpleNamespace(meta=lambda: stored, path=tmp_path))

    assert kind_of_file(tmp_path / "s.yaml") == "scenario"
    assert scenario_of({**file.settings, "steps": file.steps}).workload == given.workload
    assert again.workload == given.workload
    assert "hunter2" not in json.dumps(stored) + (tmp_path / "s.yaml").read_text()
    assert any("./store" in line for line in needing_consent(settings_of(given)))


def test_only_the_first_case_and_the_faults_on_brokers_are_tried_once_for_all_stages():
    assert {name for name, case in CASES.items() if is_shared(case)} == {
        "kill-before-first-commit",
        "leader-deposed",
        "group-coordinator-killed",
        "txn-coordinator-killed",
        "rolling-restart",
        "burst",
    }


@pytest.mark.parametrize("name", ["transactional-input", "malformed-input"])
def test_a_case_that_changes_the_inputs_applies_only_to_the_stage_that_reads_them(name):
    given = scenario()
    pay, store = given.workload.application.programs

    assert why_untried(CASES[name], given, pay) is None
    assert why_untried(CASES[name], given, store)[0] == "not applicable"


def test_a_dead_letter_topic_excuses_only_its_own_branch():
    stages = {"pay": PAY, "audit": {"command": "./audit", "input": "orders", "output": "audit"}}
    spec = scenario_of({"stages": json.dumps(stages)}).workload.application

    rule = spec.inferred_rule({bits_of(["payments", "audit"], spec.outputs)})

    assert {frozenset(names) for names in rule} == {
        frozenset({"audit"}),
        frozenset({"payments", "dead"}),
    }


@pytest.mark.parametrize(
    ("follows", "isolation", "is_named"),
    [
        (True, "read_uncommitted", True),
        (True, "read_committed", False),
        (False, "read_uncommitted", False),
    ],
)
def test_repeats_after_a_transactional_stage_name_the_isolation_level(follows, isolation, is_named):
    seen = Symptom(
        anomaly="app-duplicate",
        spec=scenario().workload.application.programs[1],
        profile=AppProfile(isolation=(isolation,)),
        follows_transactions=follows,
    )

    assert ("read_committed" in " ".join(advice_lines(seen, ()))) == is_named


def test_a_placeholder_is_named_with_its_stage(tmp_path):
    (file := tmp_path / "s.yaml").write_text(
        "stages:\n  pay:\n    command: ./pay\n    input: FILL_IN\n"
    )

    (mistake,) = read_scenario_file(file).mistakes

    assert (mistake.line, "stages.pay.input" in mistake.message) == (4, True)

"""Which cases of the checklist are planned and tried, and the advice for a failed one."""

import math
import threading
from dataclasses import replace
from itertools import count
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from faults.app_bad_input import AppBadInput
from faults.scheduling.checklist import CHECKLIST
from harness.cli.scenario_file import read_scenario_file, scenario_text
from harness.cli.settings import scenario_of
from harness.configuration.overrides import repeated
from harness.core.app import APP
from harness.core.app_traffic import AppProfile, Traffic
from harness.core.errors import UsageError
from harness.core.fault import Evidence
from harness.journals.records import as_json
from harness.run.app.checklist import ChecklistRun
from harness.run.nemesis import plan
from harness.run.scenario_run import settings_of
from tests.documented import ROOT
from verifiers.report.app_advice import ADVICE, advice_for
from verifiers.verdict.app_cases import counted_faults

FLAGS = {"app": "./billing", "app_input": "orders", "app_output": "invoices"}
PLAIN = AppProfile(acks=("all",), groups=("g",), apis=("JoinGroup", "OffsetCommit", "Produce"))
FOR_COMMANDS = {name for name in CHECKLIST if not name.startswith(("dependency-", "endpoint-"))}
ON_REQUEST = {"duplicate-input", "aborted-input", "malformed-input"}


def names(scenario):
    return [step.case and step.case.name for step in plan(scenario, 1)]


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({}, FOR_COMMANDS - ON_REQUEST),
        ({"duration": "5s", "security": "ssl"}, FOR_COMMANDS - ON_REQUEST),
        ({"app_cases": "all"}, FOR_COMMANDS),
        ({"app_cases": "frozen, aborted_input"}, {"frozen", "aborted-input"}),
        ({"faults": "app_kill"}, {None}),
        ({"hold": "2s-3s"}, {None}),
    ],
)
def test_the_checklist_is_the_plan_unless_faults_are_configured(settings, expected):
    assert set(names(scenario_of(FLAGS | settings))) == expected


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"app_cases": "frosen"}, "Did you mean .?frozen"),
        ({"app_cases": "frozen", "faults": "app_kill"}, "leave out --faults"),
        ({"faults": "app_kill(after=Produce, before=EndTxn)"}, "only one of"),
        ({"faults": "app_write_error", "security": "ssl"}, "without TLS"),
    ],
)
def test_wrong_cases_are_rejected(settings, message):
    with pytest.raises(UsageError, match=message):
        scenario_of(FLAGS | settings)


def test_a_stored_run_and_a_scenario_file_keep_their_cases(tmp_path):
    scenario = scenario_of(FLAGS | {"app_cases": "all"})
    stored = {"scenario": "app", "seed": 1, "settings": as_json(settings_of(scenario))}
    run_dir = SimpleNamespace(meta=lambda: stored, path=tmp_path)
    (tmp_path / "s.yaml").write_text(scenario_text(scenario, 1))
    file = read_scenario_file(tmp_path / "s.yaml")

    assert scenario_of({**file.settings, "steps": file.steps}).schedule == scenario.schedule
    assert repeated(run_dir)[0].schedule == scenario.schedule
    assert names(repeated(run_dir, "sigterm")[0]) == ["sigterm"]


def tried(cases, *, profile=PLAIN, confirmed=(True,), brokers=3, recovers=True, **settings):
    """Return the outcome and the fault ids of each case, given which injections are confirmed."""
    scenario, lines, answers = (
        scenario_of(FLAGS | {"app_cases": cases, **settings}),
        [],
        iter(confirmed),
    )
    injector, writes = Mock(), count(step=int(not settings.get("app_dump")))
    injector.inject.side_effect = lambda *_: Mock(evidence=Evidence("inject", next(answers)))
    app = Mock(
        stop=threading.Event(), startup_s=1,
        routes=Mock(ports=() if profile.unseen else ((1, 9094),)),
        traffic=lambda: Traffic(profile=profile, requests=dict.fromkeys(profile.apis, 1),
                                writes={1: next(writes)}),
        await_caught_up=lambda _: recovers or not injector.inject.called,
        ledger=Mock(overtaken=lambda _: [], unreached=lambda _: 0), record=lines.append,
    )  # fmt: skip
    cluster = Mock(brokers=range(brokers))
    app.spec, cluster.spec = scenario.workload.application, scenario.cluster
    steps = [replace(step, hold_s=0) for step in plan(scenario, 1)]
    ChecklistRun(
        scenario, steps, app, Mock(deadline_s=math.inf, cluster=cluster), injector
    ).try_all()
    return [(line.outcome, *line.faults) for line in lines]


@pytest.mark.parametrize(
    ("case", "given", "expected"),
    [
        ("kill-after-commit", {}, ("reached", "1")),
        ("kill-after-commit", {"confirmed": [False, True]}, ("reached", "1", "2")),
        ("kill-after-commit", {"confirmed": [False] * 3}, ("not reached", "1", "2", "3")),
        ("frozen", {"confirmed": [True] * 3}, ("not reached", "1", "2", "3")),
        ("kill-after-end-txn", {}, ("not applicable",)),
        ("response-lost", {"profile": replace(PLAIN, acks=("0",))}, ("not applicable",)),
        ("kill-after-produce", {"app_dump": "a sink with dead letters"}, ("not applicable",)),
        ("frozen", {"app_instances": 1}, ("not applicable",)),
        (
            "kill-after-commit",
            {"profile": AppProfile(unseen="TLS"), "security": "ssl"},
            ("not tried",),
        ),
        ("kill-after-commit", {"profile": AppProfile(unseen="no proxy")}, ("not reached",)),
        ("leader-deposed", {"brokers": 1}, ("not tried",)),
        ("frozen", {"duration": "30s"}, ("not tried",)),
    ],
)
def test_a_case_is_reached_only_with_evidence(case, given, expected):
    assert tried(case, **given) == [expected]


def test_the_cases_after_a_program_has_stopped_are_not_reached():
    assert tried("sigterm,frozen", recovers=False) == [("reached", "1"), ("not reached",)]


@pytest.mark.parametrize("written", [0, 6])
def test_bad_inputs_count_only_if_they_were_acknowledged(written):
    cluster = SimpleNamespace(fault_state={APP: Mock(send_bad_inputs=lambda _: written)})

    assert AppBadInput().inject(cluster, ()).observed == bool(written)


@pytest.mark.parametrize(
    ("acks", "library", "fix"),
    [
        ("1", "apache-kafka-java 4.4.0", "Set acks=all."),
        ("0", "kafka-python 3.0", 'Pass acks="all".'),
        ("1", "confluent-kafka-python 2.16", "Set acks=all."),
        ("all", "apache-kafka-java 4.4.0", None),
    ],
)
def test_advice_fits_the_library_and_needs_the_setting_that_it_blames(acks, library, fix):
    profile = replace(PLAIN, acks=(acks,), libraries=(library,))

    advice = advice_for({"name": "leader-deposed", "violations": {"app-missing": 1}}, profile)

    assert (advice and advice.fix_for(profile)) == fix


def test_the_advice_and_the_manual_name_the_cases_of_the_checklist():
    page = (ROOT / "docs/reference/checklist.md").read_text()

    assert {name for advice in ADVICE for name in advice.cases} <= set(CHECKLIST)
    assert [name for name in CHECKLIST if f"`{name}`" not in page] == []


@pytest.mark.parametrize(
    ("outcome", "details", "counted"),
    [
        ("reached", {"hit_count": 0}, ["2"]),
        ("reached", {"kept_working": True}, ["1", "2"]),
        ("not reached", {"hit_count": 0}, ["1", "2"]),
    ],
)
def test_an_unconfirmed_attempt_is_excused_only_if_it_missed_a_reached_case(
    outcome, details, counted
):
    def fault(number, is_proven):
        evidence = {
            "inject": {"observed": True},
            "heal": {"observed": is_proven, "details": details},
        }
        return Mock(id=number, proven=is_proven, evidence=evidence, error=None)

    app = Mock(cases=[Mock(outcome=outcome, faults=("1", "2"))])

    faults = counted_faults(Mock(app=app, faults=[fault("1", False), fault("2", True)]))

    assert [each.id for each in faults] == counted

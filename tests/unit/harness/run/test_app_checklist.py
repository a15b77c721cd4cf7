"""Which cases of the checklist are planned and tried, and the advice for a failed one."""

import json
import math
import threading
from collections import Counter, namedtuple
from contextlib import nullcontext, suppress
from dataclasses import replace
from itertools import chain, count, repeat
from types import SimpleNamespace
from unittest.mock import MagicMock, Mock

import pytest

import kafka_chaos
from faults.app_bad_input import AppBadInput
from faults.app_write_error import AppWriteError
from harness.core.app.advice import Symptom, advice_lines
from harness.core.app.case import CASES
from harness.core.app.model import APP, DUMP, FEED
from harness.core.app.traffic import AppProfile, Membership, Traffic
from harness.core.errors import UsageError
from harness.core.fault import Evidence
from harness.core.schedule import schedule_of, with_all_cases
from harness.journals.app import AppCase
from harness.run.app import actions
from harness.run.app.app_run import AppRun
from harness.run.app.applicability import limit_s, why_untried
from harness.run.app.by_queries import ByQueries
from harness.run.app.case_board import CaseBoard
from harness.run.app.checklist import ChecklistRun
from harness.run.app.lanes import Lane, Lanes
from harness.run.app.matching import Settled
from harness.run.app.pace import Pace, usual_s
from harness.run.kinds import run_of
from harness.run.nemesis import plan, plan_json
from kafka_chaos.cli.scenario_file import read_scenario_file, scenario_text
from kafka_chaos.configuration.setting_text import read_flags
from kafka_chaos.configuration.stored_run import repeated
from tests.documented import ROOT
from tests.scenarios import document_of, scenario_of
from verifiers.verdict.app_cases import with_cases
from verifiers.verdict.attempts import counted_faults

FLAGS = {"app": "./billing", "app_input": "orders", "app_output": "invoices"}
PLAIN = AppProfile(
    acks=("all",), groups=("g",), apis=("JoinGroup", "Metadata", "OffsetCommit", "Produce")
)
BROKERS = tuple(Mock(node_id=node) for node in (1, 2, 3))
FOR_COMMANDS = {name for name in CASES if not name.startswith(("dependency-", "endpoint-"))}
ON_REQUEST = {
    "instance-leaves",
    "duplicate-input",
    "aborted-input",
    "malformed-input",
    "input-expires",
    "idle-input",
    "idle-after-marker",
    "delivery-timeout",
}


def names(scenario):
    return [step.case and step.case.name for step in plan(scenario, 1)]


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({}, FOR_COMMANDS - ON_REQUEST),
        ({"duration": "5s", "security": "ssl"}, FOR_COMMANDS - ON_REQUEST),
        ({"app_cases": "all"}, FOR_COMMANDS),
        ({"app_cases": "frozen, aborted_input"}, {"frozen", "aborted-input"}),
        ({"scenario": "checklist"}, FOR_COMMANDS - ON_REQUEST),
        ({"duration": "8h"}, FOR_COMMANDS - ON_REQUEST | {None}),
        ({"duration": "8h", "bootstrap": "127.0.0.1:1"}, FOR_COMMANDS - ON_REQUEST | {None}),
        ({"duration": "8h", "app_cases": "frozen"}, {"frozen"}),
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
        ({"scenario": "checklist", "faults": "app_kill"}, "has fixed steps"),
        ({"fail_fast": True, "faults": "app_kill"}, "--fail-fast skips cases"),
        ({"faults": "app_kill(after=Produce, before=EndTxn)"}, "only one of"),
    ],
)
def test_wrong_cases_are_rejected(settings, message):
    with pytest.raises(UsageError, match=message):
        scenario_of(FLAGS | settings)


def test_a_stored_run_and_a_scenario_file_keep_their_cases(tmp_path):
    scenario = scenario_of(FLAGS | {"app_cases": "all"})
    stored = {"scenario": "app", "seed": 1, "settings": document_of(scenario)}
    run_dir = SimpleNamespace(meta=lambda: stored, path=tmp_path)
    (tmp_path / "s.yaml").write_text(scenario_text(scenario, 1))
    file = read_scenario_file(tmp_path / "s.yaml")

    assert scenario_of({**file.settings, "steps": file.steps}).schedule == scenario.schedule
    assert repeated(run_dir)[0].schedule == scenario.schedule
    assert names(repeated(run_dir, read_flags({"app_cases": "sigterm"}))[0]) == ["sigterm"]


def test_only_a_scenario_with_a_program_gets_the_run_of_an_application():
    assert isinstance(run_of(scenario_of(FLAGS)), AppRun)
    assert not isinstance(run_of(scenario_of({})), AppRun)


def test_a_duration_is_filled_with_the_faults_that_the_mix_alone_would_have(tmp_path):
    filled = scenario_of(FLAGS | {"duration": "1h"})
    mix = scenario_of(FLAGS | {"duration": "1h", "gap": "3s"})
    stored = {"scenario": "app", "seed": 1, "settings": document_of(filled)}

    again, _ = repeated(SimpleNamespace(meta=lambda: stored, path=tmp_path))

    rest = [step for step in plan(filled, 1) if not step.case]
    assert [(s.at_s, type(s.fault)) for s in rest] == [
        (s.at_s, type(s.fault)) for s in plan(mix, 1)
    ]
    assert rest[-1].at_s > 3500
    assert plan_json(again, 1) == plan_json(filled, 1)
    assert schedule_of(plan(filled, 1)).steps(1, 3600) == plan(filled, 1)


def test_a_short_duration_begins_with_one_case_of_each_family():
    cases = [step.case for step in plan(scenario_of(FLAGS | {"duration": "60s"}), 1) if step.case]
    families = {case.family for case in cases}

    assert {case.family for case in cases[: len(families)]} == families
    assert cases[0].is_first


def run_cases(
    *,
    profile=PLAIN,
    confirmed=None,
    once=(),
    recovers=True,
    missing=0,
    change=None,
    healed=(),
    board=None,
    lane=0,
    **settings,
):
    """Return the journal's lines, the console's and the actions, given which faults are confirmed.

    The program keeps sending each request, except for those in `once`. `change` gets the session.
    `healed` are the details of each heal.
    """
    scenario, answers = scenario_of(FLAGS | settings), iter(confirmed or [True] * 99)
    app = MagicMock(
        stop=threading.Event(),
        startup_s=1,
        commit_s=1,
        measured_commit_s=1,
        traffic=lambda: Traffic(profile=profile),
        regular_apis=[api for api in profile.apis if api not in once],
        dependencies=lambda: ["db"],
        recovery=Mock(hangs=[], boundary_ns=0),
        membership=Membership,
        clients=Mock(dump={}),
        instances=Mock(crashes=0, since_start_s=lambda: 60),
        ledger=Mock(oddities=Counter(), read_from_start=set()),
    )
    app.spec, app.stages = scenario.workload.application, [app]
    app.matching.in_attempt = nullcontext
    app.matching.failures = lambda *_: Counter({("app-missing", ""): missing})
    app.matching.explained = lambda symptom, *_: (symptom, [])
    if change:
        change(app)
    context, taken, result = Mock(deadline_s=math.inf), [], None
    context.cluster.brokers = BROKERS
    clock = count(step=10**9).__next__
    steps = ChecklistRun(
        scenario, scenario.schedule, plan(scenario, 1), app, context, clock, board, lane
    ).try_all()
    with suppress(StopIteration):
        while True:
            taken.append(action := steps.send(result))
            match action:
                case actions.Inject(header, _):
                    evidence = Evidence("inject", next(answers), {"held_s": 7})
                    result = Mock(header=header, evidence=evidence)
                case actions.Wait():
                    result = bool(action.until())
                case actions.Settle():
                    is_hit = any(isinstance(each, actions.Inject) for each in taken)
                    result = Settled(is_stuck=is_hit and not recovers)
                case _:
                    is_heal = isinstance(action, actions.Heal)
                    result = Evidence("heal", True, dict(healed)) if is_heal else Settled()
    reports = [each for each in taken if isinstance(each, actions.Report)]
    console = [line for each in reports for line in (*each.lines, each.reason) if line]
    return [each.case for each in reports if each.case], console, taken


def tried(cases, **given):
    """Return the outcome and the fault ids of each case."""
    return [(line.outcome, *line.faults) for line in run_cases(app_cases=cases, **given)[0]]


def commits_every(seconds):
    return lambda app: setattr(app, "measured_commit_s", seconds)


SPRING = replace(PLAIN, apis=(*PLAIN.apis, "TxnOffsetCommit", "EndTxn"))


@pytest.mark.parametrize(
    ("case", "given", "expected"),
    [
        ("kill-after-commit", {}, ("reached", "1")),
        ("kill-after-commit", {"confirmed": [False, True]}, ("reached", "1", "2")),
        ("kill-after-commit", {"confirmed": [False] * 3}, ("not reached", "1", "2", "3")),
        ("frozen", {}, ("not reached", "1", "2", "3")),
        ("kill-after-end-txn", {}, ("not applicable",)),
        ("response-lost", {"profile": replace(PLAIN, acks=("0",))}, ("not applicable",)),
        ("kill-after-produce", {"once": ["Produce"]}, ("not applicable",)),
        ("kill-after-commit", {"profile": SPRING, "once": ["OffsetCommit"]}, ("not applicable",)),
        ("kill-after-commit", {"profile": SPRING}, ("reached", "1")),
        ("frozen", {"app_instances": 1}, ("not applicable",)),
        ("kill-after-commit", {"security": "ssl"}, ("reached", "1")),
        ("frozen", {"duration": "30s"}, ("not reached",)),
        ("sigterm", {"skip": "sigterm"}, ("left out",)),
        ("instance-joins", {}, ("not reached", "1", "2", "3")),
        ("kill-before-produce", {}, ("reached", "1")),
        ("kill-before-produce", {"change": commits_every(30)}, ("not reached", "1", "2", "3")),
        ("kill-before-produce", {"change": commits_every(None)}, ("not reached",)),
        (
            "kill-after-commit",
            {"change": commits_every(None), "once": ["OffsetCommit"]},
            ("not reached",),
        ),
    ],
)
def test_a_case_is_reached_only_with_evidence(case, given, expected):
    assert tried(case, **given) == [expected]


def test_a_case_is_not_tried_once_a_short_duration_is_over():
    lines = run_cases(duration="1ms")[0]

    assert {line.outcome for line in lines if line.name == "sigterm"} == {"not tried"}


def test_a_campaign_tries_every_case_whatever_the_duration():
    scenario = scenario_of(FLAGS | {"duration": "5s"})

    assert (limit_s(scenario), limit_s(with_all_cases(scenario))) == (5, math.inf)
    assert limit_s(scenario_of(FLAGS)) == math.inf


def test_the_progress_is_checked_before_an_added_instance_is_removed_again():
    def change(app):
        grown = (
            Membership(members=dict.fromkeys(ids, frozenset())) for ids in chain("aa", repeat("ab"))
        )
        app.membership = grown.__next__

    (line,), _, taken = run_cases(app_cases="instance-joins", change=change)

    kinds = (actions.Inject, actions.Heal, actions.Settle)
    order = [type(each).__name__ for each in taken if isinstance(each, kinds)]
    assert (line.outcome, order[1:]) == ("reached", ["Inject", "Settle", "Heal", "Settle"])


def test_with_queries_a_case_is_compared_before_any_further_input_and_again_afterwards():
    calls, results = [], Mock(is_held=True)
    results.compared.problems, results.latest.error = (), ""
    results.compare = lambda: calls.append("compare")
    results.recovery.catch_up = lambda **_: calls.append("catch up") or True
    matching = ByQueries(results=results, follow_reads=list, check_placement=list)

    assert [matching.settle(1), matching.end_case()] == [Settled()] * 2
    assert calls == ["compare", "catch up"] * 2


def test_the_cases_after_a_program_has_stopped_are_not_reached():
    assert tried("sigterm,frozen", recovers=False) == [("reached", "1"), ("not reached",)]


@pytest.mark.parametrize(("fail_fast", "second"), [(None, "reached"), (True, "not tried")])
def test_a_suspected_failure_is_printed_at_once_with_its_advice(fail_fast, second):
    lines, console, _ = run_cases(
        app_cases="kill-before-produce,sigterm",
        missing=3,
        fail_fast=fail_fast,
        app_stuck_after="1ms",
    )

    assert console[0] == "case 1 of 2: kill-before-produce · under 1 min of cases left"
    assert "probably failed (unconfirmed); inputs missing so far: 3" in console[1]
    assert console[2].startswith("  likely cause: An offset was committed before")
    assert (lines[0].suspected, lines[1].outcome) == ({"app-missing": 3}, second)
    assert any("--fail-fast skipped" in line for line in console) == bool(fail_fast)


@pytest.mark.parametrize(
    ("settings", "ruled_out", "possible"),
    [
        ({}, set(), "kill-before-produce"),
        ({"security": "ssl"}, set(), "writes-refused"),
        ({"app_instances": 1}, {"frozen"}, "sigterm"),
        ({"bootstrap": "127.0.0.1:1"}, set(), "leader-deposed"),
    ],
)
def test_the_settings_alone_rule_some_cases_out(settings, ruled_out, possible):
    scenario = scenario_of(FLAGS | settings)
    spec, cases = scenario.workload.application, [step.case for step in plan(scenario, 1)]

    untried = {case.name for case in cases if why_untried(case, scenario, spec)}

    assert untried >= ruled_out
    assert bool(untried) == bool(ruled_out)
    assert possible not in untried


@pytest.fixture
def custom_case(monkeypatch):
    CASES.load()
    monkeypatch.setattr(CASES, "_entries", dict(CASES._entries))
    advice = kafka_chaos.Advice(anomaly="app-missing", cause="It gives up.", fix="Retry.")
    kafka_chaos.register_case(
        "input-leader-killed",
        "the leader of the input was killed",
        kafka_chaos.BrokerKill(),
        target=kafka_chaos.LeaderOf("orders", 0),
        advice=[advice],
    )


@pytest.mark.usefixtures("custom_case")
def test_a_custom_case_is_planned_before_the_outages_with_its_target():
    scenario = scenario_of(FLAGS | {"app_input": "events", "app_endpoint": "auto"})

    steps = json.loads(plan_json(scenario, 1))["steps"]

    assert [step["case"] for step in steps[-3:-1]] == ["input-leader-killed", "endpoint-fails"]
    assert steps[-3]["target"]["parameters"] == {"topic": "events", "partition": 0}
    assert advice("input-leader-killed") == "likely cause: It gives up. usual fix: Retry."


@pytest.mark.parametrize(
    ("name", "settings", "error"),
    [
        ("a,b", {}, UsageError),
        ("all", {}, UsageError),
        ("mine", {"api": "Produse"}, UsageError),
        ("mine", {"hold_s": 0}, UsageError),
        ("sigterm", {}, ValueError),
    ],
)
def test_a_wrong_custom_case_is_rejected(name, settings, error):
    with pytest.raises(error):
        kafka_chaos.register_case(name, "", kafka_chaos.AppStop(), **settings)


@pytest.mark.parametrize("written", [0, 6])
def test_bad_inputs_count_only_if_they_were_acknowledged(written):
    cluster = SimpleNamespace(fault_state={APP: Mock(send_bad_inputs=lambda _: written)})

    assert AppBadInput().inject(cluster, ()).observed == bool(written)


@pytest.mark.parametrize(
    ("markers", "sent_in_hold", "observed"),
    [(6, 0, [True, True]), (5, 0, [False, True]), (6, 1, [True, False])],
)
def test_idleness_counts_only_with_every_marker_and_without_inputs(
    monkeypatch, markers, sent_in_hold, observed
):
    monkeypatch.setattr("faults.support.app_instances._QUIET_S", 0)
    app = Mock(spec=None, stop=threading.Event(), write_markers=lambda: markers)
    app.spec = SimpleNamespace(inputs=("orders", "customers"), partitions=3)
    cluster, fault = SimpleNamespace(fault_state={APP: app}), kafka_chaos.AppInputIdle(marker=True)

    app.acknowledged_inputs.return_value = 40
    injected = fault.inject(cluster, ())
    app.acknowledged_inputs.return_value = 40 + sent_in_hold

    assert [injected.observed, fault.heal(cluster, ()).observed] == observed
    app.pause_inputs.assert_called_with(is_paused=False)


@pytest.mark.parametrize("status", [200, 399, 600, "4xx"])
def test_an_endpoint_error_needs_the_status_of_an_error(status):
    with pytest.raises(UsageError, match="from 400 to 599"):
        kafka_chaos.EndpointError(status=status)


def advice(case, anomaly="app-missing", *, source="orders", profile=PLAIN, **seen):
    spec = replace(scenario_of(FLAGS).workload.application, input=source)
    symptom = Symptom(anomaly=anomaly, spec=spec, profile=profile, **seen)
    return " ".join(advice_lines(symptom, CASES[case].advice))


@pytest.mark.parametrize(
    ("acks", "library", "fix"),
    [
        ("1", "apache-kafka-java 4.4.0", "Set acks=all."),
        ("0", "kafka-python 3.0", 'Pass acks="all".'),
        ("1", "sarama (devel)", "Producer.RequiredAcks to WaitForAll"),
        ("1", "kgo 1.18.0", "kgo.AllISRAcks()"),
        ("1", "confluent-kafka-python 2.16", "Set acks=all."),
        ("all", "apache-kafka-java 4.4.0", "only after all of its writes have succeeded"),
    ],
)
def test_advice_fits_the_library_and_needs_the_setting_that_it_blames(acks, library, fix):
    profile = replace(PLAIN, acks=(acks,), libraries=(library,))

    assert fix in advice("leader-deposed", profile=profile)


@pytest.mark.parametrize(
    ("case", "seen", "expected"),
    [
        ("kill-before-first-commit", {}, "auto.offset.reset"),
        ("kill-before-first-commit", {"is_calm": True}, "without any fault"),
        ("kill-before-first-commit", {"reads_from_start": True}, "while it starts"),
        ("kill-before-produce", {}, "An offset was committed"),
        ("kill-before-produce", {"source": FEED}, "before responding"),
        ("kill-before-produce", {"is_partial": True}, "never wrote the other"),
        ("kill-before-commit", {"kind": "vanished"}, "created at each start"),
        ("instance-joins", {"own_stop": "heal"}, "got SIGTERM"),
        ("writes-refused", {"own_stop": "restart"}, "when the run restarted it"),
    ],
)
def test_advice_follows_the_evidence_and_not_only_the_case(case, seen, expected):
    assert expected in advice(case, **seen)


@pytest.mark.parametrize("anomaly", ["missing", "stuck", "duplicate", "disorder", "phantom"])
def test_every_failure_of_every_case_has_a_cause_and_a_fix(anomaly):
    assert [name for name in CASES if "usual fix" not in advice(name, f"app-{anomaly}")] == []


@pytest.mark.parametrize(("outputs", "has_dump"), [(("out",), False), (("out", DUMP), True)])
def test_only_a_run_with_a_dump_gets_advice_about_its_order(outputs, has_dump):
    spec = replace(scenario_of(FLAGS).workload.application, outputs=outputs)

    lines = advice_lines(Symptom(anomaly="app-disorder", spec=spec, profile=PLAIN))

    assert ("ORDER BY" in lines[1]) == has_dump


def test_the_manual_names_every_case():
    page = (ROOT / "docs/reference/checklist.md").read_text()

    assert [name for name in CASES if f"`{name}`" not in page] == []


@pytest.mark.parametrize(
    ("anomaly", "kind", "forbidden_kind", "state"),
    [
        ("app-missing", "skipped", "skipped", "failed"),
        ("app-missing", "pending", "skipped", "passed"),
        ("app-phantom", "", "unsent", "failed"),
        ("app-stuck", "", "stalled", "failed"),
        ("app-stuck", "", "hung", "passed"),
        ("app-stuck", "hung", "hung", "failed"),
        ("app-duplicate", "", "", "failed"),
        ("app-duplicate", "divided", "divided", "failed"),
        ("app-disorder", "overtaken", "overtaken", "failed"),
    ],
)
def test_a_case_fails_by_each_forbidden_violation_in_it(anomaly, kind, forbidden_kind, state):
    case = AppCase(
        time_ns=2, name="sigterm", what="", outcome="reached", reason="", faults=("1",), from_ns=1
    )
    cause = {"anomaly": anomaly, "kind": kind, "count": 1, "fault_id": "1"}
    finding = Mock(by_ruling=lambda: [Mock(ruling="forbidden", kinds={forbidden_kind: 1})])

    run = Mock(app=Mock(cases=[case]), info=Mock(skip=()))

    section = with_cases({"causes": [cause]}, run, {anomaly: finding})

    assert [each["state"] for each in section["cases"]] == [state]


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

    faults = counted_faults(Mock(app=app, journal=(), faults=[fault("1", False), fault("2", True)]))

    assert [each.id for each in faults] == counted


@pytest.fixture
def _failovers_hit(monkeypatch):
    monkeypatch.setattr("faults.app_failover.AppFailover.hits", lambda *_: [Mock()])


@pytest.mark.usefixtures("_failovers_hit")
@pytest.mark.parametrize(("kafka", "is_imitated"), [("2.4.1", None), ("2.3.1", True)])
def test_a_burst_is_real_only_where_kafka_can_move_leaders(kafka, is_imitated):
    (line,), console, _ = run_cases(app_cases="burst", kafka=kafka)

    assert (line.outcome, line.is_imitated) == ("reached", is_imitated)
    assert ("(imitated)" in console[0]) == bool(is_imitated)


@pytest.mark.usefixtures("_failovers_hit")
@pytest.mark.parametrize(
    ("details", "outcome"),
    [
        ({}, "reached"),
        ({"is_deposed": False}, "not reached"),
        ({"has_written": False}, "not reached"),
        ({"unreplicated": True}, "not reached"),
    ],
)
def test_an_imitated_leader_must_be_deposed_while_it_can_lose_a_write(details, outcome):
    (line,), *_ = run_cases(
        app_cases="leader-deposed",
        brokers=1,
        replication_factor=1,
        min_isr=1,
        healed={"is_deposed": True, "has_written": True} | details,
    )

    assert (line.outcome, line.is_imitated) == (outcome, True)


def test_a_rolling_restart_stops_each_broker_in_turn():
    (line,), _, taken = run_cases(app_cases="rolling-restart")

    assert (line.outcome, len(line.faults)) == ("reached", 3)
    assert [a.victims for a in taken if isinstance(a, actions.Inject)] == [(b,) for b in BROKERS]


@pytest.mark.parametrize(
    ("members", "removed", "outcome"),
    [((("g", "m"),), 1, "reached"), ((("g", "m"),), 0, "not reached"), ((), 0, "not applicable")],
)
def test_a_rebalance_in_an_outage_needs_a_member_to_leave(monkeypatch, members, removed, outcome):
    def change(app):
        app.traffic = lambda: Traffic(profile=PLAIN, members=members)
        app.remove_members = lambda **_: removed
        app.instances = Mock(running=lambda: [0, 1], since_start_s=lambda: 60, crashes=0)

    monkeypatch.setattr(AppWriteError, "hits", lambda *_: ["refused"])

    assert tried("rebalance-in-outage", change=change)[0][0] == outcome


TWO = "kill-after-commit,sigterm"


def test_a_lane_tries_only_the_cases_that_no_other_has_taken():
    board = CaseBoard(lanes={"sigterm": 2})

    assert tried(TWO, board=board, lane=1) == [("reached", "1"), ("left out",)]
    assert (board.lanes["kill-after-commit"], board.passed) == (1, {"kill-after-commit"})


@pytest.mark.parametrize(
    ("given", "suspects"), [({"missing": 3}, {"sigterm"}), ({"confirmed": [False] * 3}, set())]
)
def test_a_lane_passes_no_case_that_failed_or_was_missed(given, suspects):
    board = CaseBoard()

    _, console, _ = run_cases(app_cases="sigterm", board=board, lane=1, **given)

    assert (board.passed, board.suspects) == (set(), suspects)
    assert "will be tried alone" in console[-1]


def test_the_run_repeats_only_the_cases_that_no_lane_has_passed():
    board = CaseBoard(lanes={"sigterm": 1, "kill-after-commit": 2}, passed={"sigterm"})

    lines = run_cases(app_cases=TWO, board=board)[0]

    assert [(line.name, line.outcome, line.lane) for line in lines] == [
        ("sigterm", "in lane", 1),
        ("kill-after-commit", "reached", 2),
    ]


@pytest.mark.parametrize(("missing", "attempts"), [(3, 1), (0, 3)])
def test_a_suspect_is_tried_alone_until_it_fails_or_three_times(missing, attempts):
    board = CaseBoard(lanes={"sigterm": 1}, suspects={"sigterm"})

    (line,) = run_cases(app_cases="sigterm", board=board, missing=missing)[0]

    assert len(line.faults) == attempts


def test_a_lane_without_complete_evidence_keeps_only_its_failures():
    board = CaseBoard(lanes={"a": 1, "b": 1, "c": 2}, passed={"a", "c"}, suspects={"b"})

    board.discard(1)

    assert (board.lanes, board.passed) == ({"b": 1, "c": 2}, {"c"})


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"app_dump": "cat rows"}, "--app-dump"),
        ({"app_endpoint": "auto"}, "--app-endpoint"),
        ({"port": 9092}, "--port"),
        ({"faults": "app_kill"}, "random faults"),
        ({"app_input": None, "app_feed": "http://localhost:8080/in"}, "--app-feed URL"),
        ({"app_lanes": 0}, "choose 1 to 16"),
        ({"app_lanes": "many"}, "app-lanes"),
    ],
)
def test_lanes_are_refused_where_copies_would_share_something(settings, message):
    with pytest.raises(UsageError, match=message):
        scenario_of(FLAGS | {"app_lanes": 2} | settings)


@pytest.mark.parametrize(
    ("settings", "kept"),
    [
        (
            {},
            {
                "leader-deposed",
                "group-coordinator-killed",
                "txn-coordinator-killed",
                "rolling-restart",
                "burst",
            },
        ),
        ({"brokers": 1, "replication_factor": 1, "min_isr": 1}, set()),
    ],
)
def test_the_run_keeps_the_real_faults_on_brokers(settings, kept):
    scenario = scenario_of(FLAGS | {"app_lanes": "auto"} | settings)
    lanes = Lanes(scenario=scenario, spec=scenario.workload.application, context=None, run_of=None)

    shared = {step.case.name for step in lanes._shared(scenario.schedule.cases)}

    assert set(names(scenario)) - shared - {"kill-before-first-commit"} == kept


def test_the_estimate_follows_the_measured_pace():
    pace, short, long = Pace(), CASES["sigterm"], CASES["fatal-errors"]
    at_first = pace.expected_s(long, 0)

    for _ in range(20):
        pace.note(short, 3 * usual_s(short))

    assert at_first == usual_s(long)
    assert pace.expected_s(long, 0) == pytest.approx(3 * at_first, rel=0.05)


def test_auto_lanes_suit_a_plan_without_cases():
    assert scenario_of(FLAGS | {"app_lanes": "auto", "faults": "app_kill"})


@pytest.mark.parametrize(
    ("count", "is_defect", "is_excused"), [(2, False, True), (2, True, False), (1, False, False)]
)
def test_only_other_copies_excuse_a_failed_baseline(count, is_defect, is_excused):
    lanes = Lanes(scenario=None, spec=None, context=Mock(), run_of=None, count=count)
    lanes.stop = threading.Event()

    Lane(number=1, lanes=lanes).fail_baseline("it went wrong", is_defect=is_defect)

    assert (bool(lanes.collision), lanes.context.note.called) == (is_excused, not is_excused)
    assert lanes.stop.is_set()


def test_a_program_that_was_stopped_at_its_start_rules_out_no_case():
    given = {"once": PLAIN.apis, "change": lambda app: app.stop.set()}

    assert tried("kill-before-produce", **given) == [("not reached",)]
    assert tried("kill-before-produce", once=PLAIN.apis) == [("not applicable",)]


@pytest.mark.parametrize(("idle_s", "count"), [(5.0, 3), (1.0, 1)])
def test_auto_gives_a_busy_machine_no_lanes(monkeypatch, idle_s, count):
    times = namedtuple("times", "user nice idle")
    samples = iter([times(0.0, 0.0, 0.0), times(10 - idle_s, 0.0, idle_s)])
    monkeypatch.setattr("psutil.cpu_times", samples.__next__)
    monkeypatch.setattr("harness.run.app.lanes.usable_cores", lambda: 2)
    scenario = scenario_of(FLAGS | {"app_lanes": "auto"})
    context = SimpleNamespace(progress=SimpleNamespace(say=print))
    spec = scenario.workload.application
    lanes = Lanes(scenario=scenario, spec=spec, context=context, run_of=None, cores={1: 0.4})

    assert lanes._count(None) == count

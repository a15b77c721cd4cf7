"""Rules of adequacy: complete evidence keeps every rule, and each gap breaks the one that asks."""

import json
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from harness.core.app.model import AppSpec
from harness.core.support.registry import first_sentence
from harness.journals.app import (
    AppAwaited,
    AppBaseline,
    AppCase,
    AppProgress,
    BadInputs,
    OutputsRead,
)
from tests.unit.evidence_fixture import CONSUMER, PRODUCER, READER, RECORDS, Given, complete
from verifiers.run_folder.app import AppRecord
from verifiers.verdict.adequacy.counts import ReadCount
from verifiers.verdict.adequacy.rule import RULES, RuleState, apply_rules, named, reasons_of

S = 1_000_000_000
Change = Callable[[Given], Any]

AWAITED = AppAwaited(time_ns=99 * S, due_ns=90 * S, outcome="caught-up", still_s=0.1)
MISSED = AppCase(
    time_ns=S, name="frozen", what="", outcome="not reached", reason="why", faults=(), from_ns=0
)


def with_app(arrived=100, **changes):
    """Return a change that adds a program, which is busy and complete unless `changes` differ."""
    app = AppRecord(
        spec=AppSpec(input="orders", outputs=("invoices",), partitions=2),
        progress=[AppProgress(time_ns=n * S, arrived=n, waiting=0) for n in range(100)],
        awaited=AWAITED,
        read=OutputsRead(time_ns=100 * S, problems=()),
    )
    figures = {"application": {"arrived": arrived}}
    return lambda given: given.set(app=replace(app, **changes), figures=figures)


FAILED_CONTROL = AppBaseline(time_ns=2, from_ns=1, until_ns=2, rule=(), failure="app-missing")


def with_mirror(events=("checkpoint-due", "read"), spec=(), **figures):
    fields = {
        "checkpoint-due": {"since_ms": 1, "group": "g", "topic": "t", "partition": 0, "offset": 0},
        "read": {"disaster_ms": 1, "partitions": []},
    }

    def change(given):
        given.meta["mirror"] = {"release": "4.4.0", **dict(spec)}
        counts = dict.fromkeys(("copied", "syncs", "checkpoints", "synced_offsets"), 100)
        given.figures["mirror"] = counts | figures
        lines = (json.dumps({"event": each, "time_ns": 1, **fields[each]}) for each in events)
        (given.path / "mirror.jsonl").write_text("".join(f"{line}\n" for line in lines))

    return change


BROKEN: dict[str, list[tuple[str, Change, str]]] = {
    "app-processing": [
        ("too few outputs", with_app(arrived=99), "Only 99 inputs reached 'invoices'"),
        (
            "idle",
            with_app(
                progress=[AppProgress(time_ns=n * S, arrived=5, waiting=n) for n in range(99)]
            ),
            "No fault hit the program while it was processing",
        ),
    ],
    "app-control": [("a loss in it", with_app(baseline=FAILED_CONTROL), "The baseline failed")],
    "app-cases-reached": [("a missed case", with_app(cases=[MISSED]), "did not reach frozen: why")],
    "app-output-read": [
        ("no final read", with_app(read=None), "There was no final read"),
        (
            "a failed dump",
            with_app(read=OutputsRead(time_ns=S, problems=("The dump command exited with 1.",))),
            "not read to its end. The dump command",
        ),
        ("no wait", with_app(awaited=None), "ended before it had caught up"),
        ("slow", with_app(awaited=replace(AWAITED, outcome="unfinished")), "lower --rate"),
    ],
    "records-removed": [
        (
            name,
            lambda g, workload=workload, figures=figures: (
                g.meta.update(workload=workload),
                g.figures.update(figures),
            ),
            reason,
        )
        for name, workload, figures, reason in (
            ("not compacted", "compacted", {"compaction": {"compacted": 0}}, "removed no record"),
            ("no retention", "retention", {}, "No record was deleted"),
            (
                "not deleted",
                "retention",
                {"retention": {"deleted_offsets": 0}},
                "No record was deleted",
            ),
            (
                "not uploaded",
                "retention",
                {"retention": {"remote_offsets": 0}},
                "no remote segment",
            ),
            (
                "not sampled",
                "send_poll",
                {"retention": {"deleted_offsets": 9, "samples": 0}},
                "was sampled",
            ),
        )
    ],
    "time-left-to-check": [
        (
            "a share under a fifth",
            lambda g: (
                g.meta.update(workload="share_group"),
                g.checked_shares.update({"share-redelivery": 0.19, "share-double-lock": 0.2}),
            ),
            "share-redelivery could have failed in only 19% of the load",
        )
    ],
    "files-complete": [
        ("no inventory", lambda g: g.set(has_inventory=False), "has no inventory"),
        ("a file is gone", lambda g: g.rows.pop(("final", READER)), "final/900.parquet is missing"),
        (
            "a file is shorter",
            lambda g: g.rows.update({("poll", CONSUMER): 3}),
            "poll/100.parquet has 3, and 1,000 rows were sealed",
        ),
        (
            "a file too many",
            lambda g: g.rows.update({("send", 7): 3}),
            "send/7.parquet was not there when the history was sealed",
        ),
        (
            "a client without a history",
            lambda g: g.meta["clients"].append({"process": 5, "role": "producer", "mode": None}),
            "Client 5 (producer) left no history",
        ),
        (
            "a client that only its settings name",
            lambda g: g.settings.update({6: {}}),
            "Client 6 (role unknown) left no history",
        ),
        (
            "a producer that sent nothing",
            lambda g: (
                g.inventory["process-0.arrows"].update(rows={}),
                g.rows.pop(("send", PRODUCER)),
            ),
            "Client 0 (producer) recorded no send",
        ),
    ],
    "log-read-whole": [
        ("no final read", lambda g: g.ends.clear(), "There was no final read"),
        (
            "a partition was not read",
            lambda g: g.ends.pop(("orders", 1)),
            "did not reach the end: orders-1 was not read at all",
        ),
        (
            "read in part",
            lambda g: g.ends.update(
                {("orders", 1): replace(g.ends["orders", 1], reached=7, complete=False)}
            ),
            "orders-1 was read to 7 of 500",
        ),
        (
            "a partition that only the cluster names",
            lambda g: g.meta["partitions_at_end"]["orders"].update({"2": 9}),
            "orders-2 was not read at all",
        ),
        (
            "a partition that only lies on a disk",
            lambda g: g.disks.update({"1": {"orders-3": {}}}),
            "orders-3 was not read at all",
        ),
        (
            "rows are missing",
            lambda g: g.final(0, 490),
            "The final read of orders-0 has 490 rows, 10 fewer than the log has records",
        ),
        (
            "rows too many",
            lambda g: g.final(0, 501),
            "1 more than the log has records",
        ),
        (
            "the final read gave nothing",
            lambda g: g.set(counts=replace(g.counts, final=0)),
            "The final read returned no records",
        ),
        ("unseen", lambda g: g.fates(doubtful=2, unseen=2), "2 acknowledged records are beyond"),
        (
            "without a fate",
            lambda g: g.fates(doubtful=3, found=1, lost=1),
            "1 acknowledged records were polled but are outside the range",
        ),
        (
            "deleted by nobody",
            lambda g: g.fates(doubtful=4, deleted=4),
            "4 acknowledged records are below the log start offset",
        ),
    ],
    "load-met-damage": [
        (
            "nothing acknowledged",
            lambda g: g.set(counts=replace(g.counts, acked=0)),
            "No record was acknowledged",
        ),
        (
            "too few",
            lambda g: g.set(counts=replace(g.counts, acked=99, sends=99)),
            "Only 99 records were acknowledged",
        ),
        (
            "hardly any",
            lambda g: g.set(counts=replace(g.counts, acked=99, sends=1000)),
            "Of 1,000 sends only 99 were acknowledged and 0 rejected",
        ),
        (
            "nothing during a fault",
            lambda g: g.story.fault(50, 60, 2).send(70, 71),
            "Nothing was sent while made_up (2) was active",
        ),
        (
            "nothing after the last healing",
            lambda g: g.story.fault(38, 80, 2),
            "Nothing was acknowledged after the last fault was healed",
        ),
    ],
    "readers-read": [
        (
            "no polls",
            lambda g: g.read(0, None).read(1, None),
            "Consumer 100 received no records",
        ),
        (
            "began late",
            lambda g: g.read(1, ReadCount(rows=490, first=10, last=499)),
            "Consumer 100 did not begin at the start of its partitions: orders-1 at 10",
        ),
        (
            "ended early",
            lambda g: g.read(1, ReadCount(rows=100, first=0, last=99)),
            "Consumer 100 did not come close to the end: it read orders-1 to 100 of 500",
        ),
        ("a partition was left out", lambda g: g.read(0, None), "it read orders-0 to 0 of 500"),
    ],
    "checkers-ran": [
        (
            "no high watermark",
            lambda g: g.frames.update(watermarks=[]),
            "hw-regression could not run: no high watermark was sampled",
        ),
        (
            "no ceilings",
            lambda g: g.frames.update(read_limits=[]),
            "read-beyond-hw could not run: no high watermark sample could be matched",
        ),
        (
            "nobody saw how it came back",
            lambda g: g.frames.update(recoveries=[]),
            "isr-not-whole could not run: the cluster's final recovery was not recorded",
        ),
        (
            "nobody saw how processes ended",
            lambda g: g.frames.update(node_exits=[]),
            "broker-ended could not run: the state of the broker processes was not recorded",
        ),
        (
            "coordinators were not copied",
            lambda g: g.set(transactional=True),
            "hanging-transaction could not run: the logs of the transaction coordinators",
        ),
        (
            "nobody asked the leaders",
            lambda g: g.story.state(40, 2, (2,)),
            "acked-below-min-isr could not run: no leader's ISR size was sampled",
        ),
        (
            "a crash",
            lambda g: g.set(crashes=("The checker duplicate crashed.",)),
            "The checker duplicate crashed.",
        ),
    ],
    "timeline-witnessed": [
        (
            "nobody watched",
            lambda g: g.set(watched=()),
            "No leader was recorded for orders-0, orders-1",
        ),
        (
            "no samples",
            lambda g: g.story._samples.clear(),
            "No high watermark was sampled for orders-0, orders-1",
        ),
        (
            "samples end early",
            lambda g: g.story.fault(70, 80, 2).send(71, 72).send(90, 91),
            "Samples were not taken from the first fault to the last",
        ),
        (
            "states are not known",
            lambda g: g.set(forget_states=True),
            "The committed leaders and ISRs are not known",
        ),
        (
            "states of a partition are not known",
            lambda g: g.story._states.pop(("orders", 1)),
            "The committed leader and ISR of orders-1 are not known",
        ),
    ],
    "losses-explained": [
        (
            "unexplained",
            lambda g: g.found.update({("lost-write", "unexplained"): 2, ("lost-write", None): 1}),
            "2 of 3 lost records have no known cause",
        ),
        (
            "unread",
            lambda g: g.found.update({("lost-write", "unread"): 2}),
            "2 of 2 lost records have no known cause",
        ),
        (
            "leaders are not known",
            lambda g: g.set(found={("lost-write", None): 1}, forget_states=True),
            "the cause cannot be determined",
        ),
    ],
    "share-redelivered": [
        (
            "no redelivery",
            lambda g: g.figures.update({"share-groups": {"redeliveries": 0, "finished": 9}}),
            "received no record twice",
        ),
        (
            "nothing confirmed",
            lambda g: g.figures.update({"share-groups": {"redeliveries": 9, "finished": 0}}),
            "No accept or reject",
        ),
    ],
    "membership-exercised": [
        (
            kind,
            lambda g, kind=kind: (
                g.meta.update(group={"membership": {"session_s": 6, "heartbeat_s": 1, kind: True}}),
                g.figures.update(ownership={"assignments": 3, "restarts": 0}),
            ),
            reason,
        )
        for kind, reason in (
            ("static", "No static member restarted"),
            ("freezes", "never replaced a frozen member"),
            ("mixed", "the protocols were not mixed"),
        )
    ],
    "mirror-exercised": [
        ("no failover", with_mirror(events=["checkpoint-due"]), "The failover was not completed"),
        ("no baseline", with_mirror(events=["read"]), "the baseline was not completed"),
        ("few copies", with_mirror(copied=99), "only 99 records were copied"),
        ("weak acks", with_mirror(spec={"acks": "1"}), "with acks=1, a leader of the target"),
        ("no quiet copy", with_mirror(spec={"writes_checkpoints": False}), "the baseline was not"),
        ("no sync", with_mirror(syncs=0), "no offset sync was found"),
        ("no checkpoint", with_mirror(checkpoints=0), "no checkpoint was found"),
        ("no group sync", with_mirror(synced_offsets=0), "no offset was synced to a group"),
    ],
    "flush-exercised": [
        (
            "no flush",
            lambda g: g.figures.update(flushes={"flushes": 0, "splits": 0}),
            "No flush returned",
        ),
        (
            "no split",
            lambda g: (
                g.meta.update(settings={"workload": {"split_batches": True}}),
                g.figures.update(flushes={"flushes": 9, "splits": 0}),
            ),
            "No producer split a batch",
        ),
    ],
    "one-value-one-fate": [
        ("sent twice", lambda g: g.fates(twice=3), "3 values have more than one outcome"),
    ],
    "invariants-checked": [
        (
            "a node without states",
            lambda g: (
                g.figures.update(invariants={}),
                (g.path / "cluster/broker-1").mkdir(parents=True, exist_ok=True),
                (g.path / "cluster/broker-1/server.log").touch(),
            ),
            "The states of the replicas on broker-1 are missing",
        ),
    ],
    "one-clock": [
        (
            "another machine",
            lambda g: g.inventory["process-100.arrows"].update(clock="there"),
            "The times of client 100 come from another clock",
        ),
    ],
}
CASES = [(rule, *case) for rule, cases in BROKEN.items() for case in cases]


@pytest.fixture
def given(tmp_path: Path) -> Given:
    """A run with complete evidence."""
    return complete(tmp_path)


def test_complete_evidence_breaks_no_rule(given: Given) -> None:
    answers = apply_rules(given.evidence())

    assert reasons_of(answers) == []
    states = {name: answer.state for name, answer in answers.items()}
    assert states == dict.fromkeys(RULES, RuleState.HELD) | {
        "app-cases-reached": RuleState.NOT_APPLICABLE,
        "app-control": RuleState.NOT_APPLICABLE,
        "app-output-read": RuleState.NOT_APPLICABLE,
        "app-processing": RuleState.NOT_APPLICABLE,
        "flush-exercised": RuleState.NOT_APPLICABLE,
        "invariants-checked": RuleState.NOT_APPLICABLE,
        "losses-explained": RuleState.NOT_APPLICABLE,
        "membership-exercised": RuleState.NOT_APPLICABLE,
        "mirror-exercised": RuleState.NOT_APPLICABLE,
        "share-redelivered": RuleState.NOT_APPLICABLE,
        "records-removed": RuleState.NOT_APPLICABLE,
        "time-left-to-check": RuleState.NOT_APPLICABLE,
    }


def test_a_busy_program_with_a_complete_output_breaks_no_rule(given):
    answers = apply_rules(with_app()(given).evidence())

    assert answers["app-processing"].state is answers["app-output-read"].state is RuleState.HELD


def test_every_rule_is_broken_by_something() -> None:
    assert set(BROKEN) == set(RULES)


@pytest.mark.parametrize(
    ("rule", "change", "reason"),
    [(rule, change, reason) for rule, _, change, reason in CASES],
    ids=[f"{rule}: {name}" for rule, name, _, _ in CASES],
)
def test_missing_evidence_breaks_its_rule(
    rule: str, change: Change, reason: str, given: Given
) -> None:
    change(given)

    answer = RULES[rule](given.evidence())

    assert answer.state is RuleState.BROKEN
    assert any(reason in told for told in answer.reasons), answer.reasons
    assert reasons_of({rule: answer}) == list(answer.reasons)


@pytest.mark.parametrize(
    "change",
    [
        pytest.param(
            lambda g: g.read(1, ReadCount(rows=455, first=0, last=454)), id="close to the end"
        ),
        pytest.param(
            lambda g: g.set(counts=replace(g.counts, acked=100, sends=1000)),
            id="just enough",
        ),
    ],
)
def test_a_near_miss_breaks_no_rule(change: Change, given: Given) -> None:
    change(given)

    assert reasons_of(apply_rules(given.evidence())) == []


KEEP = {"retention.ms": "-1", "retention.bytes": "-1", "cleanup.policy": "delete"}


@pytest.mark.parametrize(
    ("topic", "broker", "excused"),
    [
        (KEEP, {"log.retention.ms": "1000"}, False),
        (KEEP, {"log.retention.bytes": "1000", "log.cleanup.policy": "compact"}, False),
        (None, {"log.retention.ms": "1000"}, False),
        ({}, {"log.retention.check.interval.ms": "1000"}, False),
        ({}, {"log.retention.hours": "168"}, False),
        ({}, {"log.retention.ms": "-1", "log.retention.minutes": "1"}, False),
        ({}, {"log.retention.ms": "1000"}, True),
        ({}, {"log.retention.minutes": "1"}, True),
        ({}, {"log.retention.bytes": "1000"}, True),
        ({}, {"log.cleanup.policy": "compact"}, True),
        ({**KEEP, "retention.ms": "1000"}, {}, True),
    ],
)
def test_only_the_topics_effective_retention_excuses_a_missing_front(topic, broker, excused, given):
    given.fates(doubtful=9, found=4, lost=3, deleted=2)
    given.meta["cluster"].update(config=broker)
    given.meta["ended_ns"] = given.evidence().run.origin_ns + 120 * 10**9
    if topic is not None:
        given.meta["topics"][0]["config"] = topic

    answer = RULES["log-read-whole"](given.evidence())

    assert any("below the log start" in reason for reason in answer.reasons) is not excused


@pytest.mark.parametrize(
    ("bootstrap", "kind", "rows", "state"),
    [
        ("localhost:1", "marker", RECORDS - 10, RuleState.HELD),
        ("localhost:1", "marker", RECORDS + 1, RuleState.BROKEN),
        ("localhost:1", "malformed", RECORDS - 10, RuleState.BROKEN),
        (None, "marker", RECORDS - 10, RuleState.BROKEN),
    ],
)
def test_markers_are_uncounted_only_without_the_brokers_files(given, bootstrap, kind, rows, state):
    with_app(bad_inputs=[BadInputs(time_ns=S, kind=kind, partitions=())])(given)
    given.meta["cluster"].update(bootstrap=bootstrap)
    given.final(0, rows)

    assert RULES["log-read-whole"](given.evidence()).state is state


def test_control_and_aborted_records_are_not_expected_in_reads(given: Given) -> None:
    final = given.counted.final
    given.counted = replace(
        given.counted,
        gaps={(1, ("orders", 0)): (6, 4)},
        final={**final, ("orders", 0): ReadCount(rows=RECORDS - 10, first=0, last=499)},
    )

    answer = RULES["log-read-whole"](given.evidence())

    assert answer.state is RuleState.HELD
    assert answer.figures["partitions"]["orders-0"]["missing"] == 0


@pytest.mark.parametrize(
    ("error", "state"),
    [("NOT_ENOUGH_REPLICAS_AFTER_APPEND", RuleState.HELD), ("_MSG_TIMED_OUT", RuleState.BROKEN)],
)
def test_refusals_count_as_kept_promises(given: Given, error: str, state: RuleState) -> None:
    given.counts = replace(given.counts, acked=150, sends=2000)
    for _ in range(50):
        given.story.send(1, 2, kind="fail", error=error)

    assert RULES["load-met-damage"](given.evidence()).state is state


def test_the_members_of_a_group_are_one_reader(given: Given) -> None:
    group = {"mode": "subscribe", "topic": "orders", "config": {"group.id": "g"}}
    given.settings |= {CONSUMER: group, CONSUMER + 1: group}
    given.meta["clients"][1]["mode"] = "subscribe"
    given.meta["clients"].append({"process": CONSUMER + 1, "role": "consumer", "mode": "subscribe"})
    given.read(1, None)
    whole = ReadCount(rows=RECORDS, first=0, last=RECORDS - 1)
    polls = {**given.counted.polls, (CONSUMER + 1, ("orders", 1)): whole}
    given.counted = replace(given.counted, polls=polls)

    assert RULES["readers-read"](given.evidence()).state is RuleState.HELD


@pytest.mark.parametrize(
    ("mode", "reset", "is_held"),
    [("subscribe", "latest", True), ("subscribe", "earliest", False), ("assign", "latest", False)],
)
def test_only_a_group_that_resets_to_latest_may_begin_late(given, mode, reset, is_held):
    given.meta["group"] = {"name": "g", "topic": "orders", "reset": reset}
    given.meta["clients"][1]["mode"] = given.settings[CONSUMER]["mode"] = mode
    given.read(1, ReadCount(rows=490, first=10, last=499))

    assert (RULES["readers-read"](given.evidence()).state is RuleState.HELD) is is_held


def test_a_checker_without_data_is_skipped_with_a_reason(given: Given) -> None:
    answer = RULES["checkers-ran"](given.evidence())

    assert answer.state is RuleState.HELD
    assert answer.figures["skipped"]["torn-transaction"] == "there were no transactions"
    assert answer.figures["skipped"]["unavailable"].startswith("the scenario sets no bound")
    assert not answer.figures["could_not_run"]


def test_without_client_exit_codes_fatal_errors_cannot_be_checked(given: Given) -> None:
    given.frames["clients"] = [{"exit_code": None}]

    answer = RULES["checkers-ran"](given.evidence())

    assert answer.state is RuleState.BROKEN
    assert list(answer.figures["could_not_run"]) == ["client-gave-up"]


def test_a_claims_script_decides_which_clients_send_and_read(given: Given) -> None:
    given.meta |= {"claim": "some-claim", "fewest_acked": 1}
    given.story.fault(80, 90, 2)
    given.counts = replace(given.counts, acked=1)
    given.read(0, None)
    evidence = given.evidence()

    assert RULES["load-met-damage"](evidence).state is RuleState.HELD
    assert RULES["readers-read"](evidence).state is RuleState.NOT_APPLICABLE


def test_many_names_are_cut_short() -> None:
    assert named(["a"]) == "a"
    assert named("abcdefgh") == "a, b, c, d, e and 3 more"


def test_every_rule_has_a_one_sentence_description() -> None:
    for name in RULES:
        sentence = first_sentence(RULES[name])
        assert sentence.endswith("."), name
        assert len(sentence) <= 100, name


def test_a_request_fault_needs_no_send_in_flight(given):
    given.story.fault(50, 60, 2, by=None, hits_requests=True).send(70, 71)

    assert RULES["load-met-damage"](given.evidence()).state is RuleState.HELD

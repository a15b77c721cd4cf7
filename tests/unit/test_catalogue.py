"""Each known defect matches its own evidence, and no near miss of it."""

import json
import re
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from faults.broker_kill import BrokerKill
from faults.partition import Partition
from faults.request_hold import RequestHold
from harness.campaigns.shared.accepted_findings import AcceptedFindings
from harness.cli.known_file import known_findings
from harness.core.contract import Contract
from harness.core.hit import hit_details
from harness.core.verdict import Verdict
from tests.batches import transactional, value_of
from tests.unit.campaign_commands import run_until_interrupted
from tests.unit.campaign_fixture import any_version, machine, report
from verifiers.catalogue import evidence
from verifiers.catalogue.matching import DEFECTS, match_defects
from verifiers.checks.execution import _summary
from verifiers.run_folder.causes import LossCause, LossCode
from verifiers.run_folder.folder import RunInput
from verifiers.run_folder.journal import parse_faults
from verifiers.run_folder.result import (
    AnomalyFinding,
    DefectMatch,
    VerifiedFault,
    ViolationExample,
)
from verifiers.run_folder.run_info import RunInfo
from verifiers.verdict.fingerprint import Fingerprint, _cause_keys

__all__ = ["any_version", "machine"]

EXAMPLE = ViolationExample(
    topic="orders", partition=1, offset=0, value=value_of(2, 7), process=2, time_ns=10**10
)
CLOCK = {"sample": "clock", "asked_ns": 0, "answered_ns": 10**6, "host_ns": 1000 * 10**9}
SHRINK = "[Partition orders-1 broker=1] Shrinking ISR from 1,2 to 1."
RUNNER = SimpleNamespace(
    seed=1, run=SimpleNamespace(name="mixed", cluster=SimpleNamespace(kafka="4.4.0"))
)


@dataclass(frozen=True)
class Case:
    """A run with one violation by client 2 in orders-1. `held` is an API and a client."""

    anomaly: str
    kafka: str = "4.4.0"
    client: str | None = None
    logged: str = ""
    client_logged: str = ""
    held: tuple[str, int] | None = None
    killed: bool = False
    partitioned_s: tuple[int, int] | None = None
    destroyed: bool = False
    loss: tuple[LossCode, int] | None = None
    situation: str = ""
    situation_s: float = 5.0
    detail: dict = field(default_factory=dict)
    batches: tuple[tuple[int, int] | None, ...] = ()
    is_copied: bool = True
    offset: int = 0
    in_flight: int = 5
    others: dict = field(default_factory=dict)


def finding(kind, *examples, count=1):
    examples = tuple(replace(each, kind=kind or None) for each in examples)
    return AnomalyFinding(count=count, kinds={kind: count}, examples=examples)


def journal_of(case):
    lines = []
    if case.killed:
        lines += [
            {"id": 2, "event": "decided", "time_ns": 1, "traits": asdict(BrokerKill().traits)}
        ]
    if case.partitioned_s:
        from_ns, to_ns = (seconds * 10**9 for seconds in case.partitioned_s)
        lines += [
            {"id": 4, "event": "decided", "time_ns": from_ns, "traits": asdict(Partition.traits)},
            {"id": 4, "event": "healed", "time_ns": to_ns, "evidence": {}},
        ]
    if case.held:
        fault, (api, process) = RequestHold(), case.held
        entry = {"node": 1, "client_id": f"transactor-{process}", "hit_ns": 3, "delivered_ns": 5}
        hit = fault._hit(entry | {"api_key": {"EndTxn": 26, "Produce": 0}[api]})
        lines += [
            {"id": 3, "event": "decided", "time_ns": 1, "traits": asdict(fault.traits)},
            {"id": 3, "event": "healed", "time_ns": 9, "evidence": {"details": hit_details([hit])}},
        ]
    return tuple(parse_faults(lines))


@pytest.fixture
def matches(tmp_path, monkeypatch):
    """Return the ids of the defects that explain a case's own anomaly."""

    def match(case, examples=None):
        for name, text in (
            ("cluster/broker-1/server.log", case.logged),
            ("clients/process-2.log", case.client_logged),
            ("samples.jsonl", json.dumps(CLOCK)),
        ):
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(f"{text}\n")
        segment = tmp_path / "00000000000000000000.log"
        segment.write_bytes(
            b"".join(
                transactional(offset, [EXAMPLE.value], producer=batch[0], producer_epoch=batch[1])
                for offset, batch in enumerate(case.batches)
                if batch
            )
        )
        if not case.is_copied:
            segment.unlink()
        leader = SimpleNamespace(topic_partition=("orders", 1), leads=True, segments=(segment,))
        monkeypatch.setattr(evidence, "read_copied", lambda _: SimpleNamespace(replicas=[leader]))
        run = RunInput(
            path=tmp_path, info=RunInfo(kafka=case.kafka, client=case.client), origin_ns=0,
            contract=Contract(max_in_flight=case.in_flight), journal=journal_of(case),
        )  # fmt: skip
        name, _, kind = case.anomaly.removesuffix(")").partition("(")
        own = finding(
            kind, *(examples or [replace(EXAMPLE, detail=case.detail, offset=case.offset)])
        )
        fault = VerifiedFault(
            id="1", name="", target="", victims=(1,), injected_at_s=1.0, healed_at_s=2.0,
            proven=True, destroys_data=case.destroyed,
        )  # fmt: skip
        losses = [
            LossCause(code=code, count=1, topic="orders", partition=partition, fault_id="1")
            for code, partition in filter(None, [case.loss])
        ]
        verdict = replace(
            report(RUNNER), anomalies={name: own, **case.others}, faults=(fault,),
            loss_causes=tuple(losses),
            situations={case.situation: {"count": 1, "first_s": case.situation_s}},
        )  # fmt: skip
        return [each.id for each in match_defects(verdict, run) if each.anomaly == name]

    return match


MARKER = "Couldn't find leader endpoint for partitions Set({}) while sending for a-transactor-{}"
SEQUENCES = "{} (incoming seq. number), 9 (current end sequence number)"
SESSION_OVER = "%4|1.0|SESSTMOUT|member-2#consumer-1| Consumer group session timed out"
INSTANCE_FENCED = (
    "given member.id {} is identified as a known static member member-{}, but not matching",
    "Request memberId={} for static member with groupInstanceId=member-{} is fenced by",
)
RESET = (
    "%4|1030.500|OFFSET|member-2#consumer-1| [thrd:main]: orders [{}]: offset reset (at offset 5 "
    "(leader epoch {}), broker 1): Offset out of range"
)
COPIED = "id:orders-1] Copied 0{}.log to remote storage with segment-id\n"
DELETED = "id:orders-1] About to delete remote log segment a due to retention {}"
OUT_OF_ORDER = "OutOfOrderSequenceException"
DUPLICATE = Case("duplicate(log)", detail={"last_offset": "1"}, batches=((5, 0), (5, 1)))
REJECTED = OUT_OF_ORDER + " for producer 4 at offset {} in partition orders-{}: "
NO_SEQUENCE = REJECTED.format(9, 1) + "3 (incoming seq. number), -1 (current end sequence number)"
FATAL = "ProduceRequest for orders [{}] with 3 message(s) failed (PID{{Id:{},Epoch:6}}, base seq 3"
ADVANCED = "partition=orders-1, dir=/data] Incremented log start offset to 5\n"
BELOW_START = "id:orders-1] About to delete a segment due to log-start-offset 3 breach\n"
NEW_START = "\norders-1] Incremented log start offset to 5 due to segment deletion"
ABORTED = {"lost-write": finding("aborted", EXAMPLE)}
UPLOAD_DURING_PASS = Case(
    "unjustified-deletion(leader)",
    detail={"log_start": "5", "later_bytes": "500"},
    logged=f"[2026-01-01 10:00:06,813] {COPIED.format(5)}"
    "[2026-01-01 10:00:06,819] [partition=id:orders-1] About to delete remote log segment x due to "
    f"retention size 666 breach. Log size after deletion will be 830.\n{NEW_START.strip()}\n"
    "[UnifiedLog partition=orders-1] Deleting segment LogSegment(baseOffset=5, size=400)",
)

CASES = [
    ("finding-1", Case("lost-write(last-known)", loss=(LossCode.LAST_KNOWN_LEADER, 1)),
     [{"loss": (LossCode.LEADER_CHANGE, 1)}, {"loss": (LossCode.LAST_KNOWN_LEADER, 0)},
      {"kafka": "3.9.1"}]),
    ("KAFKA-20734", Case("G1a(read_committed)", logged=MARKER.format("orders-1", 2)),
     [{"logged": MARKER.format("orders-10", 2)}, {"logged": MARKER.format("orders-1", 20)},
      {"logged": MARKER.format("big-orders-1", 2)}, {"kafka": "4.2.0"}]),
    ("finding-3", Case("client-gave-up(sequence)", logged="3 (earliest seen sequence)"),
     [{"logged": OUT_OF_ORDER}, {"kafka": "3.5.2"}, {"anomaly": "client-gave-up(state)"}]),
    ("KAFKA-17754", Case("G1a(read_committed)", held=("EndTxn", 2)),
     [{"held": ("Produce", 2)}, {"held": ("EndTxn", 1)}, {"client": "java:4.3.1"},
      {"anomaly": "lost-write(explained)"}]),
    ("KAFKA-17754", Case("dirty-read", held=("EndTxn", 2), others=ABORTED),
     [{"others": {}}, {"others": {"lost-write": finding("explained", EXAMPLE)}}, {"held": None}]),
    ("KAFKA-17754", Case("G1a(partly-destroyed)", held=("EndTxn", 2), destroyed=True),
     [{"held": None}]),
    ("finding-5", Case("client-gave-up(sequence)", logged=SEQUENCES.format(7), killed=True),
     [{"logged": SEQUENCES.format(12)}, {"killed": False}, {"destroyed": True}]),
    ("finding-6",
     Case("epoch-disorder(checkpoint)", logged="orders-1 caused truncation of conflicting entries"),
     [{"logged": "orders-2 caused truncation of conflicting entries"}, {"kafka": "2.0.0"}]),
    ("finding-7",
     Case("replica-divergence(in-sync)", kafka="2.8.2", destroyed=True,
          others={"epoch-disorder": finding("ambiguous", EXAMPLE)}),
     [{"destroyed": False}, {"others": {}}, {"kafka": "3.0.0"}]),
    ("finding-8", replace(DUPLICATE, logged=OUT_OF_ORDER),
     [{"batches": ((5, 0), (5, 0))}, {"batches": ((5, 0), (6, 1))}, {"logged": ""},
      {"client": "java:4.3.1"}]),
    ("finding-8",
     Case("duplicate(moved)", logged=OUT_OF_ORDER, offset=1, detail={"last_offset": "2"},
          batches=((5, 0), None, (5, 1))),
     [{"batches": ((5, 1), None, (5, 1))}, {"batches": (None, None, (5, 0))}]),
    ("librdkafka-4953", replace(DUPLICATE, situation="send-expired"),
     [{"batches": ((5, 1), (5, 1))}, {"situation": ""}, {"situation_s": 12.0}, {"batches": ()}]),
    ("finding-11",
     Case("client-gave-up(other)", detail={"words": "Unable to reconstruct MessageSet"}),
     [{"detail": {"words": "Broker: Invalid message"}}]),
    ("finding-13",
     Case("consume-repeat(committed)", client_logged=RESET.format(1, -1), partitioned_s=(20, 40)),
     [{"client_logged": RESET.format(1, 4)}, {"client_logged": RESET.format(2, -1)},
      {"partitioned_s": (1, 5)}, {"partitioned_s": (35, 40)},
      {"partitioned_s": None, "killed": True}]),
    ("finding-16", Case("deleted-key-returned(after-outage)"),
     [{"anomaly": "deleted-key-returned(replica)"}]),
    ("finding-16",
     Case("G1a(partly-destroyed)",
          others={"wrong-transaction-marker": finding("after-outage", EXAMPLE)}),
     [{"others": {"wrong-transaction-marker": finding("replica", EXAMPLE)}},
      {"others": {"wrong-transaction-marker": finding("after-outage", replace(EXAMPLE, value=1))}},
      {"others": {}}]),
    ("finding-19",
     Case("client-gave-up", logged="at ConsumerGroup.lambda$fromClassicGroup$1",
          detail={"error": "UNKNOWN"}),
     [{"logged": ""}, {"detail": {"error": "FENCED_INSTANCE_ID"}}]),
    ("finding-20",
     Case("unjustified-deletion(leader)", logged=2 * COPIED.format(5) + DELETED.format("size")),
     [{"logged": COPIED.format(5) + COPIED.format(9) + DELETED.format("size")},
      {"logged": 2 * COPIED.format(5) + DELETED.format("time")}]),
    ("finding-8",
     Case("duplicate(moved)", logged=REJECTED.format(1, 1), detail={"last_offset": "1"}),
     [{"logged": REJECTED.format(0, 1)}, {"logged": REJECTED.format(2, 1)},
      {"logged": REJECTED.format(1, 2)}, {"is_copied": False}, {"batches": ((5, 0), (5, 0))}]),
    ("finding-22",
     Case("client-gave-up(sequence)", logged=ADVANCED + NO_SEQUENCE,
          detail={"words": FATAL.format(1, 4)}),
     [{"logged": NO_SEQUENCE}, {"logged": ADVANCED + NO_SEQUENCE.replace(" -1 ", " 1 ")},
      {"detail": {"words": FATAL.format(1, 40)}}, {"detail": {"words": FATAL.format(2, 4)}}]),
    *(("librdkafka-3437",
       Case("static-reassignment(fenced)", client_logged=SESSION_OVER, logged=text.format("", 2)),
       [{"client_logged": ""}, {"logged": text.format("member-2-a", 2)},
        {"logged": text.format("", 20)}])
      for text in INSTANCE_FENCED),
    ("finding-23",
     Case("unjustified-deletion(leader)", detail={"log_start": "5"},
          logged=BELOW_START + DELETED.format("size") + NEW_START),
     [{"detail": {"log_start": "9"}}, {"logged": DELETED.format("size") + NEW_START},
      {"logged": BELOW_START + DELETED.format("time") + NEW_START}]),
    ("finding-25", UPLOAD_DURING_PASS,
     [{"logged": UPLOAD_DURING_PASS.logged.replace(",813", ",113")},
      {"logged": UPLOAD_DURING_PASS.logged.replace("size=400", "size=200")},
      {"logged": UPLOAD_DURING_PASS.logged.replace("baseOffset=5", "baseOffset=9")},
      {"detail": {"log_start": "9", "later_bytes": "500"}}, {"detail": {"log_start": "5"}}]),
    ("finding-25",
     Case("wrong-offset-reset(earliest)", offset=5, logged=UPLOAD_DURING_PASS.logged,
          others={"unjustified-deletion":
                  finding("leader", replace(EXAMPLE, detail=UPLOAD_DURING_PASS.detail))}),
     [{"offset": 9}, {"others": {}}, {"logged": ""}, {"anomaly": "wrong-offset-reset(in-range)"}]),
    ("KIP-101",
     Case("lost-write(explained)", kafka="0.10.2.2", logged="Truncating log orders-1 to offset 5",
          loss=(LossCode.LEADER_CHANGE, 1)),
     [{"logged": "Truncating log orders-0 to offset 5"}, {"loss": None}, {"kafka": "0.11.0.0"}]),
    ("KAFKA-5600",
     Case("lost-commit(in-sync)", kafka="0.11.0.0", situation="group-coordinator-lost"),
     [{"situation": ""}, {"destroyed": True}, {"kafka": "0.11.0.1"}]),
    ("KAFKA-5494", Case("client-gave-up(sequence)", kafka="0.11.0.3", logged=OUT_OF_ORDER),
     [{"in_flight": 1}, {"logged": ""}, {"kafka": "1.0.0"}]),
    ("KAFKA-2729", Case("isr-not-whole(caught-up)", kafka="1.0.2", logged="Cached zkVersion [3]"),
     [{"logged": ""}, {"kafka": "1.1.0"}]),
    ("KIP-279", Case("replica-divergence(in-sync)", kafka="1.1.1", situation="unclean-election"),
     [{"situation": "controller-lost"}, {"destroyed": True}, {"kafka": "2.0.0"}]),
    ("KAFKA-10706",
     Case("isr-not-whole(truncating)", kafka="2.6.0", logged="epoch 1 unknown to the replica"),
     [{"logged": ""}, {"kafka": "2.6.1"}]),
    ("KAFKA-12686",
     Case("isr-not-whole(caught-up)", kafka="2.8.2", logged=SHRINK, detail={"leader": "1"}),
     [{"logged": f"{SHRINK}\n[Partition orders-1 broker=1] ISR updated to 1 and version updated"},
      {"logged": SHRINK.replace("orders-1", "orders-2")}, {"detail": {"leader": "2"}},
      {"kafka": "3.0.0"}, {"kafka": "2.6.0"}]),
    ("KIP-966",
     Case("lost-write(partly-destroyed)", kafka="3.9.1", destroyed=True,
          situation="last-isr-member-lost", loss=(LossCode.TRUNCATION, 1)),
     [{"situation": ""}, {"destroyed": False}, {"kafka": "4.1.0"}]),
]  # fmt: skip


@pytest.mark.parametrize(("name", "case", "near_misses"), CASES, ids=[case[0] for case in CASES])
def test_a_defect_matches_its_evidence_and_no_near_miss(matches, name, case, near_misses):
    assert matches(case) == [name]
    for changes in near_misses:
        assert matches(replace(case, **changes)) == [], changes


def test_every_defect_that_can_match_has_a_case():
    assert {name for name, defect in DEFECTS.items() if defect.signs} == {c[0] for c in CASES}


def test_one_violation_without_the_evidence_keeps_the_finding_new(matches):
    other_producer = replace(EXAMPLE, value=value_of(3, 1))

    assert matches(Case("G1a(read_committed)", held=("EndTxn", 2)), [EXAMPLE, other_producer]) == []


def test_every_documented_finding_is_in_the_catalogue():
    text = (Path(__file__).parents[2] / "docs/findings.md").read_text()
    numbers = [int(number) for number in re.findall(r"^#+ (\d+)\. ", text, re.MULTILINE)]

    assert sorted(d.finding for d in DEFECTS.values() if d.finding) == sorted(numbers)


def late_end_txn(runner):
    if runner.run.name == "leader_cut_and_kill":
        return report(runner, lost_write=(5, True))
    match = DefectMatch(id="KAFKA-17754", title="", link="", advice="", anomaly="G1a", kind="")
    found = report(runner, Verdict.INVALID, reasons=("G1a was found 3 times: …",), G1a=(3, False))
    return replace(found, known_defects=(match,))


@pytest.mark.usefixtures("any_version")
@pytest.mark.parametrize("command", ["search", "nightly"])
@pytest.mark.parametrize(("flags", "code"), [((), 1), (("--known", "builtin"), 0)])
def test_known_builtin_keeps_a_match_from_deciding_the_exit_code(
    invoke, machine, monkeypatch, command, flags, code
):
    machine.report = late_end_txn
    fits = "harness.campaigns.shared.budget.Budget.fits_another_run"
    monkeypatch.setattr(fits, lambda *_, **__: len(machine.runners) < 5)

    status, out, err = invoke(command, "--seed", "7", "--json", *flags)

    runs = json.loads(out)["runs"]
    assert status == code, err
    assert "INVALID: G1a ×3 (forbidden) · matches KAFKA-17754" in err
    assert runs[-1]["verdict"] == "INVALID"
    assert any("again" in run for run in runs) is (code == 1)


@pytest.mark.usefixtures("any_version")
def test_a_finding_without_a_match_stays_new(invoke, machine):
    out, _ = run_until_interrupted(invoke, machine, "search", "--known", "builtin", "--json")

    assert json.loads(out)["verdict"] == "INVALID"
    assert json.loads(out)["outcomes"] == {"valid": 0, "known": 0, "new": 2, "unknown": 0}


def test_builtin_can_be_an_entry_of_the_file_and_keeps_the_default_file(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    entry = "- fingerprint: lost-write-9893603c\n  why: Accepted.\n"
    Path("known.yaml").write_text(entry)
    Path("own.yaml").write_text(f"- builtin\n{entry}")

    assert not known_findings(None).builtin
    for path in ("builtin", "own.yaml"):
        findings = known_findings(Path(path))
        assert (findings.builtin, len(findings.entries)) == (True, 1)


def test_a_match_in_a_control_is_never_known():
    fingerprint = Fingerprint(anomaly="G1a", defects=("KAFKA-17754",))
    known = AcceptedFindings(builtin=True)

    assert known.of(fingerprint, kafka="4.4.0").link.endswith("KAFKA-17754")
    assert known.of(replace(fingerprint, control="leader_cut_and_kill"), kafka="4.4.0") is None


def test_a_frequent_kind_leaves_examples_of_a_rare_one_to_match():
    def rows(kind, offsets):
        shared = {"anomaly": "G1a", "kind": kind, "count": len(offsets), "from_ns": None}
        return [asdict(EXAMPLE) | shared | {"offset": offset} for offset in offsets]

    summary = _summary(rows("read_uncommitted", range(32)) + rows("read_committed", (90, 91)))

    assert [each.offset for each in summary.examples["G1a"]] == [*range(32), 90, 91]


def test_examples_beyond_the_first_32_do_not_change_a_fingerprint():
    faults = tuple(
        VerifiedFault(
            id=name, name=name, target="", victims=(1,), injected_at_s=at_s, healed_at_s=at_s + 2,
            proven=True,
        )
        for name, at_s in (("broker_kill", 9.0), ("partition", 99.0))
    )  # fmt: skip

    def causes(*kinds):
        found = AnomalyFinding(count=40, examples=tuple(replace(EXAMPLE, kind=k) for k in kinds))
        return _cause_keys(replace(report(RUNNER), faults=faults), found, "rare", 0)

    assert causes(*["common"] * 32, "rare") == causes(*["common"] * 32) != causes("rare")

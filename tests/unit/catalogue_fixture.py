"""A made-up run with violations and the evidence around them, for the catalogue."""

from dataclasses import asdict, dataclass, field, replace

import pyarrow as pa
import pyarrow.parquet as pq
from pyspark.sql.pandas.types import to_arrow_schema

from faults.request_hold import RequestHold
from harness.core.builds.upgrade_paths import PROTOCOL_VERSION
from harness.core.hit import Hit, hit_details
from harness.core.verdict import Verdict
from harness.history.format import EVENT_SCHEMA, POLL_SCHEMA, SEND_SCHEMA, TXN_SCHEMA
from harness.journals.reasons import LossCause, LossCode
from harness.journals.verdict import AnomalyFinding, Report, ViolationExample
from tests.batches import value_of
from tests.coordinators import share_write
from tests.parsed import parse_faults
from tests.unit.event_story import S, Story
from verifiers.checks.execution import FOUND_SCHEMA, MAX_EXAMPLES
from verifiers.facts.replicas.batches import BATCH_SCHEMA

ORIGIN_S = 3
"""Lines before this time are from an earlier run on the same cluster."""
HEALTHY = ((0, 1, (1, 2, 3)),)
TRANSACTIONS = ((4, 6, "ok"), (79, 80, "fail"), (81, 82, "ok"), (90, 91, "ok"))


def ns(seconds):
    return str(round(seconds * S))


def violation(offset=10, at_s=80, process=2, **detail):
    """Return a violation about a record of client 2 in orders-1."""
    return ViolationExample(
        topic="orders",
        partition=1,
        offset=offset,
        value=value_of(process, offset or 0),
        process=process,
        time_ns=None if at_s is None else round(at_s * S),
        detail={key: str(value) for key, value in detail.items()},
    )


def batch(offset, producer=5, epoch=0, at_s=79.5, *, is_control=False, sequence=0):
    return {
        "base_offset": offset,
        "last_offset": offset,
        "producer_id": producer,
        "producer_epoch": epoch,
        "max_timestamp_ms": round(at_s * 1000),
        "is_control": is_control,
        "base_sequence": sequence,
    }


def fault(at_s, until_s, *victims, **more):
    return (at_s, until_s, *victims), more


def power_loss(at_s, broker, *, log="orders-1", to=5, end=20):
    cut = {str(broker): {log: {"end_after": to, "end_before": end}}}
    return fault(at_s, at_s + 5, broker, cut=cut, destroys_data=True)


@dataclass(frozen=True)
class Case:
    """A run in which broker 1 leads orders-1, and every broker has `batches` in that partition.

    Attributes:
        violations: of `anomaly`, which is `name` or `name(kind)`. `others` has those of others.
        logged: (seconds, broker, text).
        client_logged: (seconds, text), by client 2. `last_words` follow them in its log.
        held: (API, client, held at, delivered at), in seconds.
        returned: errors of `error_sweep`, as (API, client, seconds, error).
        states: of orders-1, as (seconds, leader, ISR). `internal` has those of other partitions.
        transactions: of clients 2 and 3, as (from, to, type).
        failed: sends as (client, partition, from, to, error).
        acked: sends to orders-1, as (client, offset).
        unplaced: sends to orders-1 without an offset, as (client, sequence, type, offset in the
            final read).
        events: of clients in orders-1, as (seconds, client, kind, detail, offset).
        share_writes: the arguments of `share_write` after the offset.
        upgrade: the new version, and when the restarts begin; it is finalized 10 s later.
    """

    anomaly: str
    violations: tuple = (violation(),)
    others: dict = field(default_factory=dict)
    kafka: str = "4.4.0"
    client: str | None = None
    logged: tuple = ()
    client_logged: tuple = ()
    last_words: str = ""
    stacks: str = ""
    held: tuple = ()
    returned: tuple = ()
    faults: tuple = ()
    states: tuple = HEALTHY
    internal: dict = field(default_factory=dict)
    transactions: tuple = TRANSACTIONS
    failed: tuple = ()
    acked: tuple = ()
    unplaced: tuple = ()
    events: tuple = ()
    batches: tuple = ()
    lost: bool = False
    in_flight: int = 5
    acks: str = "all"
    delete_retention_ms: int = 2000
    share_writes: tuple = ()
    upgrade: tuple | None = None
    features: tuple = ()
    group: object = None
    process_2: dict = field(default_factory=lambda: {"process": 2, "mode": "subscribe"})


def build(case, folder):
    """Write a case's run folder, and return its report and its events."""
    found = {case.anomaly: case.violations, **case.others}
    findings, rows = {}, []
    for label, violations in found.items():
        name, _, kind = label.removesuffix(")").partition("(")
        examples = [replace(each, kind=kind or None) for each in violations]
        findings[name] = AnomalyFinding(
            count=len(examples),
            kinds={kind: len(examples)},
            examples=tuple(examples[:MAX_EXAMPLES]),
        )
        rows += [asdict(each) | {"anomaly": name} for each in examples]
    _write(folder / "anomalies", rows, to_arrow_schema(FOUND_SCHEMA))
    _write_history(case, folder)
    place = {"topic": "orders", "partition": 1}
    batches = [each | place | {"broker": broker} for broker in (1, 2, 3) for each in case.batches]
    _write(folder / "replicas/batches", batches, to_arrow_schema(BATCH_SCHEMA))
    if case.share_writes:
        (log := folder / "cluster/broker-1/share-state/__share_group_state-0").mkdir(parents=True)
        content = b"".join(share_write(n, *each) for n, each in enumerate(case.share_writes))
        (log / f"{0:020}.log").write_bytes(content)
    (folder / "clients").mkdir()
    lines = (f"%4|{at_s:.3f}|{text}\n" for at_s, text in case.client_logged)
    (folder / "clients/process-2.log").write_text("".join(lines) + case.last_words)
    (folder / "clients/process-2.stacks").write_text(case.stacks)
    report = Report(
        verdict=Verdict.INVALID,
        anomalies=findings,
        replicas={"brokers": {"1": {"orders-1": {"leader": True}}}},
        loss_causes=(LossCause(code=LossCode.TRUNCATION, count=int(case.lost), **place),),
    )
    return report, _events(case, folder)


def _write(folder, rows, schema):
    folder.mkdir(parents=True)
    optional = pa.schema([each.with_nullable(True) for each in schema])
    pq.write_table(pa.Table.from_pylist(rows, optional), folder / "part-0.parquet")


def _write_history(case, folder):
    def times(from_s, to_s):
        return {"invoke_ns": round(from_s * S), "complete_ns": round(to_s * S)}

    transactions = [
        {"process": process, "txn": number, "type": outcome, "committing": True, **times(*span)}
        for process in (2, 3)
        for number, (*span, outcome) in enumerate(case.transactions)
    ]
    sends = [
        {"process": process, "topic": "orders", "partition": partition, "error": error}
        | times(*span)
        for process, partition, *span, error in case.failed
    ]
    sends += [
        {"process": process, "topic": "orders", "partition": 1, "offset": offset}
        for process, offset in case.acked
    ]
    finals = []
    for process, sequence, outcome, offset in case.unplaced:
        record = {"topic": "orders", "partition": 1, "value": value_of(process, sequence)}
        sends.append(record | {"process": process, "type": outcome} | times(70, 71))
        finals += [] if offset is None else [record | {"offset": offset}]
    _write(folder / "history/final", finals, POLL_SCHEMA)
    events = [
        {"process": process, "f": kind, "topic": "orders", "partition": 1, "detail": detail}
        | {"time_ns": round(at_s * S), "offset": offset}
        for at_s, process, kind, detail, offset in case.events
    ]
    if events:
        _write(folder / "history/event", events, EVENT_SCHEMA)
    _write(folder / "history/txn", transactions, TXN_SCHEMA)
    _write(folder / "history/send", sends, SEND_SCHEMA)


def _events(case, folder):
    story = Story(path=folder, clients=[case.process_2])
    for (topic, partition), states in {("orders", 1): case.states, **case.internal}.items():
        for state in states:
            story.state(*state, topic=topic, partition=partition)
    for arguments, more in case.faults:
        story.fault(*arguments, **more)
    for line in case.logged:
        story.log(*line)
    if case.upgrade:
        version, at_s = case.upgrade
        for broker in (1, 2, 3):
            story.fault(at_s + 2 * broker - 2, at_s + 2 * broker - 1, broker, installs=version)
    events = story.events()
    run = events.run
    config = {"cleanup.policy": "compact", "delete.retention.ms": str(case.delete_retention_ms)}
    topics = tuple(replace(topic, config=config) for topic in run.info.topics)
    cluster = replace(run.info.cluster, features=case.features)
    events.run = replace(
        run,
        info=replace(
            run.info, kafka=case.kafka, client=case.client, topics=topics, cluster=cluster
        ),
        contract=replace(run.contract, max_in_flight=case.in_flight, acks=case.acks),
        journal=(*run.journal, *parse_faults(_more_faults(case))),
        origin_ns=ORIGIN_S * S,
        group=case.group,
    )
    return events


def _more_faults(case):
    hold, lines = RequestHold(), []

    def add(name, from_s, to_s, details, traits):
        lines.append({"id": name, "event": "decided", "time_ns": int(ns(from_s)), "traits": traits})
        evidence = {"details": details}
        lines.append(
            {"id": name, "event": "healed", "time_ns": int(ns(to_s)), "evidence": evidence}
        )

    for number, (api, process, held_s, delivered_s) in enumerate(case.held):
        hit = hold._hit(
            {
                "node": 1,
                "client_id": f"transactor-{process}",
                "hit_ns": int(ns(held_s)),
                "delivered_ns": int(ns(delivered_s)),
                "answered_ns": int(ns(delivered_s + 0.1)),
                "api_key": {"EndTxn": 26, "Produce": 0}[api],
            }
        )
        add(f"hold-{number}", held_s, delivered_s, hit_details([hit]), asdict(hold.traits))
    for number, (api, process, at_s, error) in enumerate(case.returned):
        details = {"effect": "sweep", "api": api, "error": error, "delivered_ns": int(ns(at_s))}
        details["client_id"] = f"transactor-{process}"
        hit = Hit(node=1, at_ns=int(ns(at_s)), what=error, details=details)
        add(f"sweep-{number}", at_s, at_s + 1, hit_details([hit]), {})
    if case.upgrade:
        version, at_s = case.upgrade
        add("finalize", at_s + 9, at_s + 10, {PROTOCOL_VERSION: version}, {})
    return lines

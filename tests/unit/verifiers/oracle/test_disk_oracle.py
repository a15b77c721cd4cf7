"""What a disk fault explains, and what it never excuses."""

import json

import pytest

from harness.core.contract import Contract
from harness.journals.faults import read_faults
from tests.parsed import info_of
from tests.unit.event_story import Story
from verifiers.checks.checker import CHECKERS
from verifiers.facts.causes.loss_causes import copies_destroyed, loss_causes
from verifiers.facts.replicas.copied import read_copied
from verifiers.facts.timeline.clock import BrokerClock
from verifiers.facts.timeline.processes import read_processes
from verifiers.oracle.circumstances import Circumstances
from verifiers.run_folder.folder import RunInput

S = 1_000_000_000
ERA_NS = 1_795_348_800 * S
"""2026-11-22 12:00:00 UTC, which is 0 on the harness's clock."""
FULL = "Error while appending records\njava.io.IOException: No space left on device"
UNREPORTED = "Shutting down because couldn't communicate offline log dir x with controllers"
METADATA = "Shutdown broker because the metadata log dir /m has failed"


def unexplained(
    path,
    *exits,
    error=FULL,
    error_s=25,
    node=1,
    kafka="4.4.0",
    log_dirs=1,
    faults=1,
    details=None,
    injection=None,
    **traits,
):
    """Return the kinds of the exits (second, status) of a node with a fault from 20 s to 40 s."""
    (path / "cluster/node").mkdir(parents=True)
    log = f"[2026-11-22 12:00:{error_s},000] ERROR {error}\n"
    (path / "cluster/node/server.log").write_text(log)
    ends = [{"status": status, "from_ns": at * S, "to_ns": at * S} for at, status in exits]
    record = {"node": node, "service": "node", "container": {"running": True}, "why": None}
    document = {"asked_ns": 100 * S, "nodes": [{**record, "exits": ends}]}
    (path / "cluster/processes.json").write_text(json.dumps(document))
    decided = {"event": "decided", "victims": [node], "traits": traits or {"fails_disk": True}}
    healed = {"event": "healed", "time_ns": 40 * S, "evidence": {"details": details or {}}}
    injected = {"event": "injected", "time_ns": 21 * S, "evidence": {"details": injection or {}}}
    lines = [
        {"id": number, **line}
        for number in range(faults)
        for line in ({**decided, "time_ns": 20 * S}, injected, healed)
    ]
    (path / "faults.jsonl").write_text("".join(json.dumps(line) + "\n" for line in lines))
    (path / "run.json").write_text("{}")
    info = info_of({"kafka": kafka, "cluster": {"log_dirs": log_dirs}})
    run = RunInput(
        path=path, info=info, contract=Contract(), journal=read_faults(path), origin_ns=0
    )
    rows = read_processes(run, BrokerClock(readings=((ERA_NS, -ERA_NS, -ERA_NS),)))
    return [row["kind"] for row in rows if row["kind"]]


@pytest.mark.parametrize(
    ("status", "settings"),
    [
        (1, {}),
        (137, {"log_dirs": 2}),
        (1, {"log_dirs": 2, "kafka": "0.11.0.3"}),
        (1, {"log_dirs": 2, "faults": 2}),
        (1, {"log_dirs": 2, "node": 101}),
        (1, {"log_dirs": 2, "error": UNREPORTED}),
        (1, {"log_dirs": 2, "error": METADATA}),
    ],
    ids=[
        "last directory",
        "the heal's kill",
        "before KIP-112",
        "both directories",
        "a controller",
        "failure not reported",
        "metadata directory",
    ],
)
def test_a_failed_disk_explains_an_exit(tmp_path, status, settings):
    assert unexplained(tmp_path, (30, status), **settings) == []


@pytest.mark.parametrize(
    ("exits", "settings", "kind"),
    [
        ([(30, 1)], {"log_dirs": 2}, "exited"),
        ([(30, 1)], {"error": "java.lang.NullPointerException"}, "exited"),
        ([(30, 139)], {}, "crashed"),
        ([(41, 1)], {}, "no-space"),
        ([(30, 1), (35, 1)], {"error": "java.io.IOException"}, "exited"),
        ([(30, 1)], {"slows_disk": True}, "no-space"),
    ],
    ids=[
        "a directory is left",
        "another error",
        "a crash",
        "after the heal",
        "a second exit",
        "only a slow disk",
    ],
)
def test_a_disk_fault_explains_no_other_exit(tmp_path, exits, settings, kind):
    assert unexplained(tmp_path, *exits, **settings) == [kind]


@pytest.mark.parametrize(("later", "kinds"), [([], []), ([(35, 1)], ["no-space"])])
def test_a_restart_on_a_full_disk_explains_its_kill_and_one_exit(tmp_path, later, kinds):
    killed = {"process_before": {"1": {"pid": 7}}}

    assert unexplained(tmp_path, (20, 137), (30, 1), *later, injection=killed) == kinds


@pytest.mark.parametrize("isr", [(1, 2, 3), (1, 2), (1,)])
@pytest.mark.parametrize("end_after", [0, 50], ids=["wiped", "corrupted"])
def test_one_destroyed_replica_of_three_is_not_every_copy(tmp_path, isr, end_after):
    cut = {"1": {"orders-0": {"end_before": 100, "end_after": end_after}}}
    events = Story(path=tmp_path).state(0, 1, isr).fault(10, 20, 1, cut=cut).events()

    assert not copies_destroyed(events)
    assert not any(row["destroys"] for row in loss_causes(events, ()))


def ruling(anomaly, kind, **circumstances):
    return CHECKERS[anomaly].chapter.rule(kind, Circumstances(**circumstances)).ruling


@pytest.mark.parametrize("kafka", ["0.10.2.2", "2.8.2", "3.9.1", "4.4.0"])
def test_a_destroyed_replica_excuses_no_loss_under_acks_all(kafka):
    rulings = {
        ruling("lost-write", kind, contract=Contract(), kafka=kafka, destroyed=True)
        for kind in (None, *CHECKERS["lost-write"].chapter.kinds)
    }

    assert rulings == {"forbidden"}


@pytest.mark.parametrize("kind", ["checksum", "run", "topic", "format"])
def test_a_corrupt_record_that_was_read_is_forbidden_under_the_weakest_contract(kind):
    weakest = Contract(acks="0", min_isr=1, unclean_election=True)
    worst = {"destroyed": True, "copies_destroyed": True}

    assert ruling("corrupt-record", kind, contract=weakest, kafka="4.4.0", **worst) == "forbidden"


def test_each_replica_is_read_with_the_checkpoint_of_its_own_log_directory(tmp_path):
    for partition, directory in enumerate(("data", "data-2")):
        disk = tmp_path / "cluster/broker-1" / directory
        (disk / f"orders-{partition}").mkdir(parents=True)
        (disk / f"orders-{partition}/{0:020}.log").touch()
        checkpoint = f"0\n1\norders {partition} {10 + partition}\n"
        (disk / "replication-offset-checkpoint").write_text(checkpoint)
    broker = {"service": "broker-1", "copied": True, "partitions": ["orders-0", "orders-1"]}
    manifest = {"reasons": [], "brokers": {"1": broker}}
    (tmp_path / "cluster" / "replicas.json").write_text(json.dumps(manifest))

    copied = read_copied(RunInput(path=tmp_path, contract=Contract(), origin_ns=0))

    assert [(r.partition, r.high_watermark, len(r.segments)) for r in copied.replicas] == [
        (0, 10, 1),
        (1, 11, 1),
    ]

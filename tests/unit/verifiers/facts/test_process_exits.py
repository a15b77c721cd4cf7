"""How processes of nodes ended: what is recorded, and what no fault explains."""

import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from harness.cluster.agent import Agent
from harness.cluster.docker.containers import NodeContainer
from harness.cluster.docker.processes import processes
from harness.cluster.docker.topology import Topology
from harness.cluster.evidence.logs import ClusterLogs
from harness.core.contract import Contract
from harness.core.errors import ClusterBroken
from harness.journals.faults import read_faults
from harness.journals.records import as_json
from tests.parsed import info_of
from verifiers.facts.timeline.clock import BrokerClock
from verifiers.facts.timeline.processes import read_processes
from verifiers.oracle.circumstances import Circumstances
from verifiers.oracle.table import rule
from verifiers.run_folder.folder import RunInput

S = 1_000_000_000
ERA_MS = 1_795_348_800_000
"""What the brokers' clock shows when ours shows 0: 2026-11-22 12:00:00 UTC."""


class Container:
    """A container of which the engine tells one state."""

    def __init__(self, **state: Any) -> None:
        self.attrs = {
            "State": {
                "Running": True,
                "ExitCode": 0,
                "OOMKilled": False,
                "Error": "",
                "StartedAt": "then",
                "FinishedAt": "never",
                **state,
            }
        }

    def reload(self) -> None:
        return


class Machine:
    """An agent on a machine that has run for 500 seconds."""

    def ask(self, verb: str, *, container_pid: int = 0) -> dict[str, object]:
        if verb == "clock":
            return {"wall_ns": 1_795_284_381 * S, "up_ns": 500 * S}
        assert verb == "state"
        return {"process": {} if container_pid == 11 else None}


class Notes:
    """What supervisors noted."""

    def exits(self, node: Any) -> list[Mapping[str, float]]:
        if node.node_id == 3:
            raise ClusterBroken("The fault agent could not read.")
        return [{"pid": 7, "status": 137, "uptime_s": 490.0}] if node.node_id == 2 else []


def recorded(monkeypatch: pytest.MonkeyPatch) -> dict[str, Any]:
    moments = iter([1000 * S, 1000 * S + 1_000_000])
    monkeypatch.setattr("harness.cluster.docker.processes.time.monotonic_ns", lambda: next(moments))
    nodes = [SimpleNamespace(node_id=n, service=f"broker-{n}", kind="broker") for n in (1, 2, 3)]
    containers = {
        n: SimpleNamespace(pid=10 + n, container=Container(OOMKilled=n == 2)) for n in (1, 2, 3)
    }
    return processes(
        cast("Topology", SimpleNamespace(nodes=nodes)),
        cast("Mapping[int, NodeContainer]", containers),
        cast("Agent", Machine()),
        cast("ClusterLogs", Notes()),
    )


def test_an_end_is_placed_on_our_clock_by_the_uptime_of_its_machine(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    one, two, three = as_json(recorded(monkeypatch).nodes)

    assert (one["running"], one["exits"]) == (True, [])
    (ended,) = two["exits"]
    assert (ended["pid"], ended["status"], two["running"]) == (7, 137, False)
    assert ended["from_ns"] == 990 * S - 200_000_000
    assert ended["to_ns"] == 990 * S + 201_000_000
    assert two["container"]["oom_killed"]
    assert three["why"] == "The fault agent could not read."


RUNS = {"running": True}
TAKEN = (
    "[2026-11-22 12:00:34,000] ERROR Error while creating ephemeral at /brokers/ids/1 (kafka.A)\n"
    "KeeperErrorCode = NodeExists\n"
    "[2026-11-22 12:00:34,500] ERROR Exiting Kafka. (kafka.Kafka$)\n"
)


def run_of(
    path: Path,
    *exits: tuple[int, float, int],
    faults: Sequence[Mapping[str, Any]] = (),
    log: str = "",
    container: Mapping[str, Any] = RUNS,
    why: str | None = None,
    metadata: str = "kraft",
) -> list[dict[str, Any]]:
    """Return what is read of a run that began at 10 s: exits are node, second and status."""
    home = path / "cluster" / "broker-1"
    home.mkdir(parents=True)
    (home / "server.log").write_text(log)
    nodes = [
        {
            "node": node,
            "service": f"broker-{node}",
            "kind": "broker",
            "running": True,
            "why": why,
            "container": container,
            "exits": [
                {"pid": 1, "status": status, "from_ns": round(at * S), "to_ns": round(at * S) + 1}
                for ended, at, status in exits
                if ended == node
            ],
        }
        for node in (1, 2)
    ]
    document = {"schema": 1, "asked_ns": 100 * S, "answered_ns": 100 * S, "nodes": nodes}
    (path / "cluster" / "processes.json").write_text(json.dumps(document))
    (path / "faults.jsonl").write_text("".join(json.dumps(line) + "\n" for line in faults))
    (path / "run.json").write_text("{}")
    clock = BrokerClock(readings=((ERA_MS * 1_000_000, -ERA_MS * 1_000_000, -ERA_MS * 1_000_000),))
    meta = {"cluster": {"metadata": metadata}}
    run = RunInput(
        path=path,
        info=info_of(meta),
        contract=Contract(),
        journal=read_faults(path),
        origin_ns=10 * S,
    )
    rows = read_processes(run, clock)
    assert [row["node"] for row in rows if row["kind"] is None] == [1, 2]
    return [row for row in rows if row["kind"] is not None]


def kill(
    *victims: int, since: float, until: float | None = None, stops: bool = True, fault_id: str = "1"
) -> list[dict[str, Any]]:
    decided = {
        "id": fault_id,
        "event": "decided",
        "time_ns": round(since * S),
        "fault": "any",
        "victims": list(victims),
        "traits": {"stops_process": stops},
    }
    healed = {"id": fault_id, "event": "healed", "time_ns": round((until or 0) * S)}
    return [decided] if until is None else [decided, healed]


def test_a_run_without_recorded_processes_has_no_exits(tmp_path: Path) -> None:
    (tmp_path / "run.json").write_text("{}")
    run = RunInput(path=tmp_path, contract=Contract(), origin_ns=0)

    assert read_processes(run, BrokerClock()) == []


def test_an_end_is_explained_by_a_fault_that_stops_its_victim(tmp_path: Path) -> None:
    assert run_of(tmp_path, (1, 30, 137), faults=kill(1, since=29, until=40)) == []


def test_an_end_is_explained_by_a_fault_that_was_never_healed(tmp_path: Path) -> None:
    assert run_of(tmp_path, (1, 30, 137), faults=kill(1, since=29)) == []


@pytest.mark.parametrize(
    "faults",
    [
        kill(2, since=29, until=40),
        kill(1, since=31, until=40),
        kill(1, since=20, until=29),
        kill(1, since=29, until=40, stops=False),
    ],
    ids=["another node's", "a later one", "an earlier one", "one that stops nobody"],
)
def test_an_end_is_not_explained_by_another_fault(
    tmp_path: Path, faults: Sequence[Mapping[str, Any]]
) -> None:
    (row,) = run_of(tmp_path, (1, 30, 137), faults=faults)

    assert (row["node"], row["kind"], row["status"]) == (1, "killed", 137)


def test_a_pause_does_not_explain_an_end(tmp_path):
    decided, healed = kill(1, since=29, until=40)
    evidence = {"phase": "inject", "observed": True, "details": {"process_state": {"1": "T"}}}
    injected = {"id": "1", "event": "injected", "time_ns": 29 * S, "evidence": evidence}

    (row,) = run_of(tmp_path, (1, 30, 137), faults=[decided, injected, healed])

    assert (row["node"], row["kind"]) == (1, "killed")


def test_a_fault_explains_one_end_of_each_victim(tmp_path: Path) -> None:
    faults = kill(1, 2, since=29, until=50)

    (row,) = run_of(tmp_path, (1, 30, 137), (2, 30, 137), (1, 35, 1), faults=faults)

    assert (row["node"], row["kind"], row["from_ns"]) == (1, "exited", 35 * S)


@pytest.mark.parametrize(
    ("metadata", "at_s", "status", "log", "is_told"),
    [
        ("zookeeper", 35, 1, "", False),
        ("zookeeper", 35, 1, TAKEN, False),
        ("zookeeper", 35, 1, TAKEN.replace("NodeExists", "CorruptRecord"), True),
        ("zookeeper", 35, 139, "", True),
        ("zookeeper", 55, 1, TAKEN, True),
        ("kraft", 35, 1, "", True),
    ],
    ids=["taken", "and says so", "says otherwise", "crashed", "after the healing", "KRaft"],
)
def test_a_failed_start_during_the_old_session_is_not_an_unexpected_exit(
    tmp_path: Path, metadata: str, at_s: int, status: int, log: str, *, is_told: bool
) -> None:
    faults = kill(1, since=29, until=50)

    told = run_of(
        tmp_path, (1, 30, 137), (1, at_s, status), faults=faults, log=log, metadata=metadata
    )

    assert bool(told) is is_told


def test_exits_before_the_load_are_not_counted(tmp_path: Path) -> None:
    assert run_of(tmp_path, (1, 9, 1)) == []


@pytest.mark.parametrize(
    ("status", "kind"),
    [
        (0, "exited"),
        (1, "exited"),
        (3, "exited"),
        (134, "crashed"),
        (139, "crashed"),
        (137, "killed"),
        (143, "terminated"),
        (130, "terminated"),
    ],
)
def test_an_exit_status_reports_how_a_process_ended(tmp_path: Path, status: int, kind: str) -> None:
    (row,) = run_of(tmp_path, (1, 30, status))

    assert (row["kind"], row["said"]) == (kind, None)


def test_the_worst_complaint_before_an_end_is_kept(tmp_path: Path) -> None:
    log = (
        "[2026-11-22 11:59:00,000] ERROR long before (kafka.A)\n"
        "[2026-11-22 12:00:28,000] ERROR Shutdown broker (kafka.B)\n"
        "java.io.IOException: disk gone\n"
        "\tat kafka.B.run\n"
        "[2026-11-22 12:00:29,000] WARN slow (kafka.C)\n"
        "[2026-11-22 12:00:59,000] ERROR afterwards (kafka.D)\n"
    )

    (row,) = run_of(tmp_path, (1, 30, 1), log=log)

    assert row["said"] == "Shutdown broker (kafka.B) java.io.IOException: disk gone"


@pytest.mark.parametrize(("status", "kind"), [(3, "exited"), (137, "killed")])
def test_the_error_of_one_process_does_not_describe_the_next(tmp_path, status, kind):
    log = "[2026-11-22 12:00:28,000] FATAL Odd\n"

    rows = run_of(tmp_path, (1, 30, 1), (1, 40, status), log=log)

    assert [(row["kind"], row["said"]) for row in rows] == [("exited", "Odd"), (kind, None)]


def test_a_broker_that_found_its_disk_full_has_a_kind_of_its_own(tmp_path: Path) -> None:
    log = (
        "[2026-11-22 12:00:27,000] ERROR Error while appending (kafka.A)\n"
        "java.io.IOException: No space left on device\n"
        "[2026-11-22 12:00:29,000] ERROR Shutdown broker (kafka.B)\n"
    )

    (row,) = run_of(tmp_path, (1, 30, 1), log=log)

    assert row["kind"] == "no-space"


@pytest.mark.parametrize(
    ("earlier", "healed_s", "ends", "kind"),
    [
        ("Connection to 2 was disconnected", 60, [(1, 30, 137), (1, 40, 1)], "exited"),
        ("No space left on device", 60, [(1, 30, 137), (1, 40, 1)], "exited"),
        ("No space left on device", 32, [(1, 30, 137), (1, 40, 1)], "exited"),
        ("No space left on device", 32, [(1, 30, 137), (1, 40, 139)], "crashed"),
        ("No space left on device", 27, [(1, 30, 137), (1, 40, 1)], "no-space"),
    ],
    ids=["network error", "during the fault", "after the heal", "crash", "full again"],
)
def test_a_disk_fault_excuses_no_exit_for_the_error_of_an_earlier_process(
    tmp_path, earlier, healed_s, ends, kind
):
    disk = kill(1, since=25, until=healed_s, stops=False, fault_id="2")
    disk[0]["traits"]["fails_disk"] = True
    log = (
        f"[2026-11-22 12:00:28,000] ERROR Failed\njava.io.IOException: {earlier}\n"
        "[2026-11-22 12:00:39,000] FATAL Exiting\njava.lang.NullPointerException\n"
    )

    (row,) = run_of(tmp_path, *ends, faults=[*kill(1, since=29, until=31), *disk], log=log)

    assert row["kind"] == kind
    assert ("NullPointerException" in row["said"]) is (kind != "no-space")


def test_a_node_that_could_not_be_queried_is_reported(tmp_path: Path) -> None:
    rows = run_of(tmp_path, why="The fault agent does not answer.")

    assert {(row["kind"], row.get("status"), row["said"]) for row in rows} == {
        ("unasked", None, "The fault agent does not answer.")
    }


def test_a_container_that_ended_is_reported(tmp_path: Path) -> None:
    state = {
        "running": False,
        "exit_code": 137,
        "oom_killed": True,
        "started_at": "then",
        "finished_at": "now",
        "error": "",
    }

    rows = run_of(tmp_path, container=state)

    assert {(row["kind"], row.get("status"), row["said"]) for row in rows} == {
        ("container", 137, "its container exited at now, out of memory")
    }


@pytest.mark.parametrize(("level", "kind"), [("FATAL", "exited"), ("ERROR", "killed")])
def test_a_broker_that_is_killed_after_a_fatal_error_was_already_exiting(tmp_path, level, kind):
    rows = run_of(tmp_path, (1, 40, 137), log=f"[2026-11-22 12:00:34,000] {level} Exiting\n")

    assert [row["kind"] for row in rows if row["kind"]] == [kind]


UNREGISTERED = "Shutting down because we were unable to register with the controller quorum."
NO_ZOOKEEPER = "Fatal error during startup.\nkafka.zookeeper.ZooKeeperClientTimeoutException: Timed"


@pytest.mark.parametrize(
    ("error", "exits", "rulings"),
    [
        (UNREGISTERED, [(1, 81, 1)], ["UNKNOWN"]),
        (NO_ZOOKEEPER, [(1, 81, 1)], ["UNKNOWN"]),
        ("Could not load a log.", [(1, 81, 1)], ["forbidden"]),
        (UNREGISTERED, [(1, 81, 139)], ["forbidden"]),
        (UNREGISTERED, [(2, 81, 1)], ["forbidden"]),
        (UNREGISTERED, [(1, 81, 1), (1, 90, 1)], ["UNKNOWN", "forbidden"]),
    ],
    ids=["quorum", "zookeeper", "other error", "crash", "other broker", "next process"],
)
def test_an_exit_after_a_registration_timeout_is_undecided(tmp_path, error, exits, rulings):
    log = (
        f"[2026-11-22 12:01:20,000] ERROR {error}\n"
        "[2026-11-22 12:01:20,500] ERROR Exiting Kafka due to fatal exception during startup.\n"
    )
    at = Circumstances(contract=Contract(), kafka="4.4.0")

    rows = run_of(tmp_path, (1, 11, 137), *exits, faults=kill(1, since=10), log=log)

    assert [rule("broker-ended", row["kind"], at).ruling for row in rows] == rulings


@pytest.mark.parametrize(("restarted", "unexplained"), [([1], [35, 36]), ([], [33, 35, 36])])
def test_an_interrupted_start_explains_a_second_end_of_that_node_only(
    tmp_path, restarted, unexplained
):
    decided, healed = kill(1, 2, since=29, until=50)
    decided["traits"]["stops_twice"] = True
    evidence = {"phase": "inject", "observed": True, "details": {"restarted": restarted}}
    injected = {"id": "1", "event": "injected", "time_ns": 34 * S, "evidence": evidence}
    exits = [(1, 30, 137), (1, 33, 143), (1, 35, 1), (2, 34, 137), (2, 36, 1)]

    rows = run_of(tmp_path, *exits, faults=[decided, injected, healed])

    assert sorted(row["from_ns"] // S for row in rows) == unexplained

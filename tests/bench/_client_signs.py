"""What each client bug is run with, and how a run folder shows that it was this bug."""

import json
import re
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from itertools import pairwise
from pathlib import Path
from typing import Any, Literal

import pyarrow.parquet as pq

from harness.journals.run_dir import read_lines

Shown = Literal["found", "happened", "other", "nothing"]
"""Best first. `happened`: only the evidence. `other`: only a violation of the bug's kind."""

# Patterns for "anomaly(kind)".
_HANG = r"(app|client|group)-stuck|unavailable"
_PRODUCER_HANG = r"client-stuck\((send|transaction|in-flight|broker-down)|unavailable"
_CRASH = r"app-.*(crash|exit)|gave-up"
_REPEAT = r"nonmonotonic-poll|consume-repeat"
_S = 10**9


class Run:
    """A verified run folder, which may be of another checkout."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.verdict = json.loads((path / "verdict.json").read_text(encoding="utf-8"))

    def violations(self) -> list[str]:
        """Return each forbidden kind of anomaly as "anomaly(kind)"."""
        anomalies = self.verdict["anomalies"].items()
        return [f"{name}({kind})" for name, of in anomalies for kind in of["forbidden_kinds"]]

    def examples(self, name: str) -> Iterator[dict[str, Any]]:
        """Yield every violation of a forbidden kind. The verdict has only the first ones."""
        kinds = self.verdict["anomalies"].get(name, {}).get("forbidden_kinds", ())
        for path in sorted(self.path.glob("anomalies/*.parquet")):
            rows = pq.read_table(path).to_pylist()
            yield from (r for r in rows if r["anomaly"] == name and (r["kind"] or "") in kinds)

    def logs(self) -> Iterator[str]:
        """Yield the log and the stacks of each client, and of each start of a relay."""
        for path in sorted([*self.path.glob("clients/*"), *self.path.glob("app/*")]):
            if path.suffix in (".log", ".stacks"):
                text = path.read_text(encoding="utf-8", errors="replace")
                yield from re.split(r"(?m)^.*relay started.*\n", text)

    def rows(self, table: str) -> Iterator[dict[str, Any]]:
        for path in sorted(self.path.glob(f"history/{table}/*.parquet")):
            yield from pq.read_table(path).to_pylist()


@dataclass(frozen=True, slots=True, kw_only=True)
class Sign:
    """A bug is found if a run has both a forbidden `violation` and the `evidence`.

    `flags` of the search and `settings` of the relay translate the list's `settings`. They
    add only what the release needs in order to run.
    """

    violation: str
    evidence: Callable[[Run], bool]
    flags: tuple[str, ...] = ()
    settings: Mapping[str, Any] = field(default_factory=dict)

    def shown_by(self, run: Run) -> Shown:
        is_violated = any(re.search(self.violation, each) for each in run.violations())
        if self.evidence(run):
            return "found" if is_violated else "happened"
        return "other" if is_violated else "nothing"


def _logged(pattern: str) -> Callable[[Run], bool]:
    return lambda run: any(re.search(pattern, log) for log in run.logs())


def _imitated_failovers_ns(run: Run) -> list[int]:
    heals = (line for line in read_lines(run.path / "faults.jsonl") if line["event"] == "healed")
    hits = (hit for line in heals for hit in line["evidence"]["details"].get("hits", ()))
    return sorted(hit["at_ns"] for hit in hits if hit.get("effect") == "failover")


def _rewound_at_leader_change(run: Run) -> bool:
    """A consumer repeated records without a reset, as the state of their partition changed."""
    states = list(read_lines(run.path / "timeline.jsonl"))
    imitated_ns = _imitated_failovers_ns(run)

    def changes_ns(place: tuple[str, int]) -> list[int]:
        return imitated_ns + [s["time_ns"] for s in states if (s["topic"], s["partition"]) == place]

    return not _logged(r"offset reset \(at")(run) and any(
        example["offset"] > 0 and abs(at_ns - example["time_ns"]) < 10 * _S
        for example in run.examples("nonmonotonic-poll")
        for at_ns in changes_ns((example["topic"], example["partition"]))
    )


def _handshake_never_timed_out(run: Run) -> bool:
    """With TLS, clients kept silent connections for as long as the heal waited."""
    cluster = json.loads((run.path / "run.json").read_text(encoding="utf-8"))["cluster"]
    heals = (line for line in read_lines(run.path / "faults.jsonl") if line["event"] == "healed")
    is_kept = any(line["evidence"]["details"].get("kept_silent") for line in heals)
    return is_kept and "ssl" in (cluster["security"] or "").lower()


def _batch_failed_in_part(run: Run) -> bool:
    """A batch ran out of retries, and SendMessages never returned the error that sarama logged."""
    failure = "rolling over epoch due to publish failure"
    return any(
        log.count(failure, retry.start()) > log.count("send failed", retry.start())
        for log in run.logs()
        for retry in re.finditer(rf"Retrying batch for (?:.*\n){{1,20}}?.*{failure}", log)
    )


def _acked_as_a_failed_send(run: Run) -> bool:
    """A send was acknowledged with the offset of a failed send of the same producer."""
    offsets = {row["value"]: (row["partition"], row["offset"]) for row in run.rows("final")}
    sends = list(run.rows("send"))
    failed = {(s["process"], offsets.get(s["value"])) for s in sends if s["type"] != "ok"}
    return any(
        (s["process"], (s["partition"], s["offset"])) in failed
        for s in sends
        if s["type"] == "ok" and s["value"] not in offsets
    )


def _restarted_below_a_kept_commit(run: Run) -> bool:
    """A member began at offset 0, although the coordinator lost no commit."""
    is_from_start = any(example["offset"] == 0 for example in run.examples("consume-repeat"))
    return is_from_start and "lost-commit" not in run.verdict["anomalies"]


def _retries_a_dead_coordinator(run: Run) -> bool:
    """Requests to the coordinator failed for 20 s, with no pause in which one could succeed."""
    line = r"(?m)^(\S+ \S+) \S+ Could not send .*(Txn|InitProducerId).*(NodeNotReady|TimedOut)Error"
    for log in run.logs():
        first = last = datetime.min  # noqa: DTZ901 (only differences matter)
        for match in re.finditer(line, log):
            now = datetime.fromisoformat(match[1])
            first, last = (first if (now - last).total_seconds() < 10 else now), now
            if (last - first).total_seconds() >= 20:
                return True
    return False


def _stalled_after_quick_moves(run: Run) -> bool:
    """A consumer stalled only in partitions whose leader had once moved twice within a second."""
    moves: dict[int, list[int]] = {}
    leaders: dict[int, int | None] = {}
    for state in read_lines(run.path / "timeline.jsonl"):
        if leaders.setdefault(state["partition"], state["leader"]) != state["leader"]:
            moves.setdefault(state["partition"], []).append(state["time_ns"])
        leaders[state["partition"]] = state["leader"]
    quick = {str(p) for p, own in moves.items() if any(b - a < _S for a, b in pairwise(own))}
    stalls = (dict(each["detail"]).get("partitions", "") for each in run.examples("client-stuck"))
    # An imitated failover does not name its partitions.
    is_imitated = any(b - a < _S for a, b in pairwise(_imitated_failovers_ns(run)))
    return any(is_imitated or set(each.split(",")) <= quick for each in stalls)


def _repeated_with_automatic_commits(run: Run) -> bool:
    """The forbidden repeat was in a group that left its commits to the Java consumer."""
    modes = (row["detail"] or "" for row in run.rows("event") if row["f"] == "subscribe")
    return any(run.examples("consume-repeat")) and any(m.startswith("auto-polled") for m in modes)


def _left_for_a_leaderless_partition(run: Run) -> bool:
    """A member never completed a join, and failed three times to consume a leaderless partition."""
    failures = Counter(
        row["process"]
        for row in run.rows("event")
        if row["f"] == "error" and re.match("LEADER_NOT.*while consuming", row["detail"] or "")
    )
    return any(
        dict(each["detail"]).get("task") == "join" and failures[each["process"]] >= 3
        for each in run.examples("client-stuck")
    )


def _waits_without_idempotence(run: Run) -> bool:
    """A goroutine that sends to a broker has waited for a minute, and idempotence is off."""
    contract = json.loads((run.path / "run.json").read_text(encoding="utf-8"))["contract"]
    waits = _logged(r"\[select, \d+ minutes\]:\n.*\(\*brokerProducer\)\.run\(")
    return waits(run) and not contract["idempotence"]


def _rejected_after_each_join(run: Run) -> bool:
    """Five times, a member joined its group, and at once used an id that it had reset."""
    rejected = r"synced group (?:.*\n){1,6}?.*(?:member_id was not recognized|is not current)"
    return any(len(re.findall(rejected, log)) >= 5 for log in run.logs())


_FRAMES = r"(?:.+\n)*?.*"
"""Any further lines of the same stack."""

SIGNS: Mapping[str, Sign] = {
    "librdkafka-6a17fdd9": Sign(
        violation=r"app-missing",
        evidence=_logged(r"Topic copies partition count changed from \d+ to 0"),
        settings={"enable.idempotence": True},
    ),
    "librdkafka-4261": Sign(violation=r"nonmonotonic-poll", evidence=_rewound_at_leader_change),
    "librdkafka-4293": Sign(
        violation=_REPEAT,
        evidence=_logged(r"offset reset .*Unable to validate offset and epoch: Local: SSL error"),
        flags=("--security", "ssl"),
    ),
    "KAFKA-10793": Sign(
        violation=_HANG,
        evidence=_logged(r"awaitMetadataUpdate\(.*\n.*AbstractCoordinator.ensureCoordinatorReady"),
    ),
    "KAFKA-13388": Sign(violation=_HANG, evidence=_handshake_never_timed_out),
    "KAFKA-13563": Sign(
        violation=_HANG,
        evidence=_logged(
            r"commit failed: \S*RetriableCommitFailedException(?![\s\S]*succeed again)"
        ),
        # Each instance would read every partition.
        flags=("--app-instances", "1"),
        settings={"assign": "true"},
    ),
    "sarama-2322": Sign(
        violation=_CRASH,
        evidence=_logged(r"nil pointer dereference\n.*\n\n.*\n.*\)\.newHighWatermark\("),
    ),
    "sarama-2378": Sign(
        violation=_HANG,
        evidence=_batch_failed_in_part,
        settings={"Producer": {"Idempotent": True}, "Net": {"MaxOpenRequests": 1}},
    ),
    "franz-go-198": Sign(
        violation=_HANG, evidence=_logged(rf"\[chan send.*\]:\n{_FRAMES}\(\*source\)\.loopFetch\(")
    ),
    "franz-go-1217": Sign(
        violation=r"lost-write", evidence=_acked_as_a_failed_send, flags=("--retries", "3")
    ),
    "kafka-go-786": Sign(
        violation=_CRASH,
        evidence=_logged(rf"panic: sync: WaitGroup .*\n\n{_FRAMES}\(\*Generation\)\."),
    ),
    "kafka-python-2628": Sign(
        violation=r"consume-repeat\(committed", evidence=_restarted_below_a_kept_commit
    ),
    "aiokafka-1134": Sign(
        violation=_PRODUCER_HANG,
        evidence=_retries_a_dead_coordinator,
        flags=("--workload", "transactional"),
    ),
    "kafkajs-943": Sign(
        # Node.js exits if the hung connection was its last.
        violation=f"{_HANG}|{_CRASH}",
        # The fixed release goes on to log a retry, a crash or a new join.
        evidence=_logged(
            r"\[Connection\] Connection error: (read|write) E.*\n(?![\s\S]*\{\"level)"
        ),
    ),
    "kafkajs-1299": Sign(
        violation=_CRASH,
        evidence=_logged(
            r"Crash: KafkaJSNonRetriableError: (Connection (error|timeout)|Closed connection"
            r"|Failed to connect|Not connected)(?![\s\S]*Restarting the consumer)"
        ),
    ),
    "kafkajs-1408": Sign(
        violation=f"{_HANG}|{_CRASH}",
        # The loop awaits only resolved promises, so the main thread never waits for I/O again.
        evidence=_logged(r'Thread 1 .*"node"\):\n(?!(?:#.*\n)*?#.*(poll|write))#0'),
    ),
    "librdkafka-3575": Sign(
        violation=r"app-missing",
        evidence=_logged(r"epoch bump.*skipped sequence numbers"),
        # Kafka 4 has dropped the only version of ListOffsets that 1.7.0 sends.
        flags=("--guarantee", "exactly-once", "--kafka", "3.9.1"),
        # Only the debug log names the reason for an epoch bump.
        settings={"transactional.id": "relay", "debug": "eos"},
    ),
    "librdkafka-4425": Sign(violation=r"client-stuck\(poll", evidence=_stalled_after_quick_moves),
    "KAFKA-14196": Sign(violation=r"consume-repeat", evidence=_repeated_with_automatic_commits),
    "sarama-3101": Sign(violation=_HANG, evidence=_left_for_a_leaderless_partition),
    "sarama-3689": Sign(violation=_PRODUCER_HANG, evidence=_waits_without_idempotence),
    "kafka-python-1985": Sign(
        violation=_HANG,
        # The heartbeat thread waits for the client's lock, and a callback for the coordinator's.
        evidence=_logged(
            r"(?s)\A(?=.*client_async\.py[^\n]* in poll\n[^\n]*base\.py[^\n]* in _run_once)"
            r"(?=.*most recent call first\):\n[^\n]*coordinator/base\.py[^\n]*\n[^\n]*future\.py)"
        ),
    ),
    "aiokafka-727": Sign(violation=_HANG, evidence=_rejected_after_each_join),
    "aiokafka-1151": Sign(
        violation=_CRASH,
        evidence=_logged(r"in _get_conn\n +assert broker is not None"),
        flags=("--workload", "transactional"),
    ),
}

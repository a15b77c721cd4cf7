"""The signs of the bugs in client_bugs_fresh.toml. Do not read them while changing the search."""

import json
import re
from collections import defaultdict
from collections.abc import Iterator, Mapping
from math import inf
from typing import Any

from tests.bench._client_signs import _CRASH, _FRAMES, _HANG, _REPEAT, Run, Sign, _logged

_SKIP = r"poll-skip|consume-skip|wrong-offset-reset"

Steps = list[tuple[int, str]]


def _examples(run: Run, pattern: str) -> Iterator[dict[str, Any]]:
    """Yield the forbidden violations of each anomaly whose name matches."""
    for name in run.verdict["anomalies"]:
        if re.search(pattern, name):
            yield from run.examples(name)


def _described(run: Run) -> dict[str, Any]:
    path = run.path / "run.json"
    return json.loads(path.read_text(encoding="utf-8")) if path.exists() else {}


def _steps(run: Run) -> dict[tuple[int, int], Steps]:
    """Return the rebalance callbacks and each "record" in order, by process and partition."""
    steps = defaultdict[tuple[int, int], Steps](list)
    for row in run.rows("event"):
        if row["f"] == "rebalance":
            steps[row["process"], row["partition"]].append((row["time_ns"], row["detail"]))
    for row in run.rows("poll"):
        steps[row["process"], row["partition"]].append((row["time_ns"], "record"))
    return {key: sorted(own, key=lambda step: step[0]) for key, own in steps.items()}


def _lost_its_sequence(run: Run) -> bool:
    """A producer failed on its own count of sequence numbers, and no lost write explains that."""
    pattern = r"with rewound sequence number|due to sequence desynchronization"
    if "lost-write" in run.verdict["anomalies"]:
        pattern = rf"({pattern}).*PossiblyPersisted"
    return any(
        each["kind"] != "injected" and re.search(pattern, dict(each["detail"]).get("words") or "")
        for each in run.examples("client-gave-up")
    )


def _reset_after_a_failed_validation(run: Run) -> bool:
    """The library logs the reset. Without a reset policy, it returns an error instead."""
    text = "Unable to validate offset and epoch"
    return _logged(text)(run) or any(text in (row["detail"] or "") for row in run.rows("event"))


def _told_it_had_left_but_stayed(run: Run) -> bool:
    """A commit failed as if the member had left its group, but the member lost no partition."""
    told: set[int] = set()
    for row in sorted(run.rows("event"), key=lambda row: row["time_ns"]):
        if row["f"] == "error" and "not part of an active group" in (row["detail"] or ""):
            told.add(row["process"])
        elif row["process"] in told and row["f"] in ("rebalance", "committed"):
            if row["detail"] != "lost":
                return True
            told.remove(row["process"])
    return False


def _retried_behind_after_a_disconnect(run: Run) -> bool:
    """A closing broker's last batch for a reordered partition was retried record by record."""
    places = {(each["topic"], each["partition"]) for each in _examples(run, "nonmonotonic-send")}
    return any(
        _logged(
            r"producer/broker/(\d+) state change to \[closing\].*\n"
            r"(?:(?!.*producer/broker/\1 shut down).*\n)*?"
            rf".*producer/broker/\1 state change to \[retrying\] on {re.escape(topic)}/{partition}"
            r" because (.*)\n"
            rf"(?!(?:.*\n){{0,20}}.*Retrying batch for \S+-{partition} because of \2)"
        )(run)
        for topic, partition in places
    )


def _skipped_from_below_the_log_start(run: Run) -> bool:
    """A consumer skipped in a partition where it had reset a position that was deleted."""
    line = r"resetting to the nearest offset.*topic: (\S+), partition: (\d+), prior_offset: (\d+)"
    resets = {(t, int(p), int(at)) for log in run.logs() for t, p, at in re.findall(line, log)}
    skipped = {(each["topic"], each["partition"]) for each in _examples(run, _SKIP)}
    kept = [((row["topic"], row["partition"]), row["offset"]) for row in run.rows("final")]
    return any(
        all(offset > position for place, offset in kept if place == (topic, partition))
        for topic, partition, position in resets
        if (topic, partition) in skipped
    )


def _acked_as_an_earlier_failed_send(run: Run) -> bool:
    """An idempotent producer's send got the offset of one of its earlier sends that had failed."""
    places = {row["value"]: (row["partition"], row["offset"]) for row in run.rows("final")}
    sends = list(run.rows("send"))
    failed = {(s["process"], places.get(s["value"])): s for s in sends if s["type"] != "ok"}
    return _described(run).get("contract", {}).get("idempotence") is not False and any(
        # After a truncation, the offset is reused only after the acknowledgement.
        first["invoke_ns"] <= s["invoke_ns"] and (first["complete_ns"] or inf) <= s["complete_ns"]
        for s in sends
        if s["type"] == "ok" and s["value"] not in places
        if (first := failed.get((s["process"], (s["partition"], s["offset"]))))
    )


def _began_to_fetch_after_the_revocation(run: Run) -> bool:
    """A member received the first records of an assignment only after it was revoked."""
    stories = (" ".join(what for _, what in own) for own in _steps(run).values())
    return any("assigned revoked record" in story for story in stories)


def _stalled_in_a_retained_partition(run: Run) -> bool:
    """A stalled partition was revoked and given back, and has delivered nothing since."""
    steps = _steps(run)
    for example in _examples(run, r"(client|group)-stuck"):
        named = dict(example["detail"]).get("partitions") or example["partition"]
        for (process, partition), own in steps.items():
            last = [what for at_ns, what in own if at_ns <= (example["time_ns"] or inf)][-2:]
            if (
                last == ["revoked", "assigned"]
                and example["process"] in (None, process)
                and (named is None or str(partition) in str(named).split(","))
            ):
                return True
    return False


def _failed_to_unmute(run: Run) -> bool:
    """The sender raised as it completed a batch, and not only consumers were stuck."""
    clients = _described(run).get("clients", ())
    consumers = {each["process"] for each in clients if each["role"] in ("consumer", "reader")}
    stuck = {each["process"] for each in run.examples("client-stuck")}
    raised = _logged(r"\.muted\.remove\(batch\.topic_partition\)\n(?:.*\n)?KeyError")
    return raised(run) and not (stuck and stuck <= consumers)


FRESH_SIGNS: Mapping[str, Sign] = {
    "librdkafka-4438": Sign(
        violation=_CRASH, evidence=_lost_its_sequence, flags=("--idempotence", "on")
    ),
    "librdkafka-4447": Sign(
        violation=f"{_SKIP}|{_REPEAT}", evidence=_reset_after_a_failed_validation
    ),
    "librdkafka-4783": Sign(
        violation=_HANG,
        # The wheel has isBalanced inlined.
        evidence=_logged(r"(?m)^#\d+ .*\b(isBalanced|performReassignments)\b"),
        flags=("--assignor", "cooperative-sticky"),
    ),
    "KAFKA-19242": Sign(violation=_SKIP, evidence=_told_it_had_left_but_stayed),
    "sarama-3630": Sign(
        violation=f"{_CRASH}|{_HANG}",
        evidence=_logged(
            rf"panic: send on closed channel.*\n\n{_FRAMES}brokerConsumer\)\.queueSubscription\("
        ),
    ),
    "sarama-3801": Sign(
        violation=r"nonmonotonic-send\((order|duplicate)",
        evidence=_retried_behind_after_a_disconnect,
    ),
    "franz-go-changelog-1.21.7": Sign(violation=_SKIP, evidence=_skipped_from_below_the_log_start),
    "franz-go-1484": Sign(
        violation=r"lost-write", evidence=_acked_as_an_earlier_failed_send, flags=("--retries", "3")
    ),
    "franz-go-1485": Sign(
        violation=f"revoked-delivery|{_REPEAT}",
        evidence=_began_to_fetch_after_the_revocation,
        flags=("--assignor", "range"),
    ),
    "kafka-python-3132": Sign(violation=_HANG, evidence=_stalled_in_a_retained_partition),
    "kafka-python-3165": Sign(violation=r"client-stuck|unavailable", evidence=_failed_to_unmute),
    "kafkajs-1474": Sign(
        violation=_CRASH,
        # The fixed release crashes only when it has no retries left, which is another error.
        evidence=_logged(
            r"Crash: KafkaJS(NonRetriable|Protocol)Error: Specified group generation id"
        ),
    ),
}

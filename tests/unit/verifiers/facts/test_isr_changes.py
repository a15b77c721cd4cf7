import pytest

from verifiers.facts.replicas.isr_changes import isr_changes_in

OLDEST = (
    "[2026-11-21 14:31:26,804] INFO Partition [two-words-a,0] on broker 1: Shrinking ISR for "
    "partition [two-words-a,0] from 1,2,3 to 1,2 (kafka.cluster.Partition)"
)
OLD = (
    "[2026-11-21 14:31:26,804] INFO Partition [two-words-a,0] on broker 1: Shrinking ISR from "
    "1,2,3 to 1,2 (kafka.cluster.Partition)"
)
NEW = (
    "[2026-11-21 14:31:26,804] INFO [Partition two-words-a-0 broker=1] Shrinking ISR from 1,2,3 "
    "to 1,2 (kafka.cluster.Partition)"
)
NEWEST = (
    "[2026-11-21 14:29:27,641] INFO [Partition two-words-a-1 broker=1] Shrinking ISR from 3,2,1 "
    "to 1,2. Leader: (highWatermark: 10, endOffset: 11). Out of sync replicas: (brokerId: 3, "
    "endOffset: 10, lastCaughtUpTimeMs: 1795271362223). (kafka.cluster.Partition)"
)


@pytest.mark.parametrize("line", [OLDEST, OLD, NEW])
def test_a_shrink_is_read_in_the_words_of_every_generation(line: str) -> None:
    (seen,) = isr_changes_in(line)

    assert (seen.topic, seen.partition, seen.left) == ("two-words-a", 0, frozenset({3}))
    assert seen.at_ms % 1000 == 804
    assert not seen.caught_up_ms


def test_recent_versions_log_the_followers_lag_time() -> None:
    (seen,) = isr_changes_in(NEWEST)

    assert seen.left == {3}
    assert seen.at_ms - seen.caught_up_ms[3] == 5418


def test_an_expansion_is_read_as_one() -> None:
    line = NEW.replace("Shrinking", "Expanding").replace("1,2,3 to 1,2", "1,2 to 1,2,3")

    (seen,) = isr_changes_in(f"something else\n{line}\n")

    assert (seen.after - seen.before, seen.left) == (frozenset({3}), frozenset())


def leader_log(*messages):
    return "".join(
        f"[2026-11-21 14:31:{second:02},000] INFO {message}\n"
        for second, message in enumerate(messages)
    )


# As Kafka 4.3.1 logs them, shortened.
ELECTED = (
    "[Broker id=1] Leader orders-0 with topic id Some(vZhSH8u2Qo6Bx1BnxkIELw) starts at leader "
    "epoch 1 from offset 228 with partition epoch 1, high watermark 227, ISR [1,2], adding "
    "replicas [] and removing replicas [] . Previous leader Some(5) (state.change.logger)"
)
SHRUNK_BY_CONTROLLER = (
    "[Broker id=1] Skipped the become-leader state change for orders-0 with topic id Some(vZ), "
    "partition registration PartitionRegistration(replicas=[5, 1, 2], isr=[1, 2]) and isNew=false "
    "since it is already the leader with leader epoch 1. Current high watermark 959, ISR [1,2], "
    "adding replicas [] and removing replicas []. (state.change.logger)"
)
UPDATED = "[Partition orders-0 broker=1] ISR updated to {}  and version updated to 2 (k.c.P)"
SHRINKING = "[Partition orders-0 broker=1] Shrinking ISR from 1,2,5 to 1,5. Leader: (k.c.P)"
EXPANDING = "[Partition orders-0 broker=1] Expanding ISR from 1,2 to 1,2,5 (k.c.P)"
FULL = UPDATED.format("1,2,5")


@pytest.mark.parametrize(
    ("messages", "changes"),
    [
        ([ELECTED, FULL], [({1, 2}, {1, 2, 5})]),
        ([ELECTED, FULL, SHRUNK_BY_CONTROLLER, FULL], [({1, 2}, {1, 2, 5})] * 2),
        (
            [SHRINKING, UPDATED.format("5,1"), FULL],
            [({1, 2, 5}, {1, 5}), ({1, 5}, {1, 2, 5})],
        ),
        ([ELECTED, EXPANDING, FULL], [({1, 2}, {1, 2, 5})]),
        ([FULL], []),
    ],
    ids=["after an election", "twice", "after a shrink", "logged both ways", "nothing before"],
)
def test_expansions_are_read_from_isr_updates_since_2_8(messages, changes):
    found = isr_changes_in(leader_log(*messages))

    assert [(change.before, change.after) for change in found] == changes

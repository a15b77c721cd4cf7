"""What the report says of the logs on disk."""

from typing import Any

from verifiers.report import disks

LOG = {
    "leo": 10721, "high_watermark": 10721, "recovery_point": None, "log_start": 0, "batches": 12,
    "size_bytes": 4096, "epochs": [[0, 0], [1, 6581]], "in_sync": True, "leader": False,
    "problem": None,
}  # fmt: skip
STRETCH = {
    "topic": "orders", "partition": 0, "first": 6581, "last": 10720, "count": 4138, "held_by": "",
    "lacking": "1,2,3", "cut_by": "3", "cut_to": "6581", "cut_at_utc": "2026-11-21 14:08:18.021",
    "cut_epoch": "1",
}  # fmt: skip


def seconds(utc: str) -> str:
    return {STRETCH["cut_at_utc"]: "23.3 s", "15:14:05": "7.0 s"}[utc]


def said(**located: Any) -> str:
    return plain(" ".join(disks.sentences({"compared": True, "located": located}, seconds)))


def plain(text: str) -> str:
    """Return a text with usual spaces."""
    return text.replace("\u202f", " ")


def test_each_replica_has_a_row_by_partition_and_broker() -> None:
    logs = {"orders-10": LOG, "orders-2": {**LOG, "leader": True, "problem": "truncated at byte 7"}}

    rows = disks.table({"brokers": {"2": logs, "1": logs}})

    assert [(row["partition"], row["broker"]) for row in rows] == [
        ("orders-2", "1"),
        ("orders-2", "2"),
        ("orders-10", "1"),
        ("orders-10", "2"),
    ]
    assert (rows[0]["role"], rows[2]["role"]) == ("leader", "in the ISR")
    assert rows[0]["problem"] == "truncated at byte 7"
    assert rows[0]["recovery_point"] == "—"
    assert plain(rows[0]["epochs"]) == "0 from 0, 1 from 6,581"


def test_a_loss_names_the_truncating_broker_offset_and_time() -> None:
    text = said(lost=4138, held=0, gone=4138, unplaced=0, stretches=[STRETCH])

    assert "Of 4,138 lost records, 0 are still on a disk and 4,138 are on none." in text
    assert "offsets 6,581 to 10,720 (4,138 lost): on no broker; broker 3 truncated its log" in text
    assert "to offset 6,581 at 23.3 s; the log continues in leader epoch 1." in text


def test_a_lost_record_that_replicas_still_hold_names_the_brokers() -> None:
    held = {**STRETCH, "held_by": "2", "lacking": "1,3", "cut_by": None}

    text = said(lost=1, held=1, gone=0, unplaced=0, stretches=[held])

    assert "still on broker 2, not on brokers 1, 3; no broker logged a truncation" in text


def test_replicas_that_were_not_compared_are_not_called_equal() -> None:
    assert "not compared in full" in disks.sentences({"compared": False, "brokers": {}}, str)[0]
    assert disks.sentences({}, str) == []
    assert disks.table({}) == []


def test_each_truncating_broker_has_its_own_offset_and_time() -> None:
    lost = {"cut_by": "1 (power_loss),2", "cut_to": "5,5", "cut_at_utc": ",15:14:05"}

    text = disks._truncations(lost, seconds)

    assert text == (
        "broker 1 (power_loss) truncated its log to offset 5; "
        "broker 2 truncated its log to offset 5 at 7.0 s"
    )

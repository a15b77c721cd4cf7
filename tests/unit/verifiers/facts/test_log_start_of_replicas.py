"""The log start offset of a copied replica, whose checkpoint may be a minute old."""

import pytest

from harness.journals.log_starts import LogStart
from verifiers.facts.replicas.copied import Replica, highest_start, with_current_start


@pytest.mark.parametrize(
    ("epochs", "leader_start", "expected"),
    [
        pytest.param(((4, 2203),), 2203, 2203, id="records were deleted since the checkpoint"),
        pytest.param(((4, 2203),), 1742, 1742, id="a wrong epoch entry is not excused"),
        pytest.param(((4, 1742), (5, 2300)), 2203, 1742, id="the replica has not deleted them"),
        pytest.param(None, 2203, 1742, id="no leader epochs"),
    ],
)
def test_a_stale_checkpoint_is_advanced_only_on_two_pieces_of_evidence(
    epochs, leader_start, expected
):
    replica = Replica(
        broker=1,
        topic="orders",
        partition=0,
        segments=(),
        sizes_bytes=(),
        epochs=epochs,
        high_watermark=None,
        recovery_point=None,
        log_start=1742,
        in_sync=True,
        leads=False,
    )

    assert with_current_start(replica, leader_start).log_start == expected


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        pytest.param({"event": "delete-requested"}, 2203, id="a request that was never answered"),
        pytest.param({"event": "replica", "broker": 1}, 2203, id="its own sample"),
        pytest.param({"event": "replica", "broker": 2}, 1800, id="another broker's sample"),
        pytest.param({"event": "delete-requested", "partition": 1}, 1800, id="another partition"),
    ],
)
def test_a_replica_may_start_above_its_leader_only_if_a_record_explains_it(line, expected):
    replica = Replica(
        broker=1,
        topic="t",
        partition=0,
        segments=(),
        sizes_bytes=(),
        epochs=None,
        high_watermark=None,
        recovery_point=None,
        log_start=0,
        in_sync=True,
        leads=False,
    )
    common = {"topic": "t", "partition": 0, "offset": 2203, "asked_ns": 0, "answered_ns": 0}

    assert highest_start(replica, 1800, [LogStart(**common | line)]) == expected

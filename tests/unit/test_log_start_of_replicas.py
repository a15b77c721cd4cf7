"""The log start offset of a copied replica, whose checkpoint may be a minute old."""

import pytest

from verifiers.facts.replicas.copied import Replica, with_current_start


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
        broker=1, topic="orders", partition=0, segments=(), sizes_bytes=(), epochs=epochs,
        high_watermark=None, recovery_point=None, log_start=1742, in_sync=True, leads=False,
    )  # fmt: skip

    assert with_current_start(replica, leader_start).log_start == expected

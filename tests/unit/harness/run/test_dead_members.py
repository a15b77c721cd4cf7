"""Which members the run removes from their groups after an instance has exited."""

import time
from types import SimpleNamespace

import pytest

from harness.core.app.traffic import AppProfile, Traffic
from harness.run.app.dead_members import DeadMembers

DEAD, ALIVE = ("g", "dead"), ("g", "alive")


@pytest.mark.parametrize(
    ("states", "members", "restarts", "expected"),
    [
        pytest.param(["exited"] * 3, [DEAD], False, {"dead", "joining"}, id="all are down"),
        pytest.param(["exited", "paused", "exited"], [DEAD], False, {"dead"}, id="one is frozen"),
        pytest.param(["exited"] * 3, [DEAD], True, {"dead"}, id="one starts meanwhile"),
        pytest.param(["exited"] * 3, [DEAD, ALIVE], False, {"dead"}, id="another process is in it"),
    ],
)
def test_a_member_that_was_joining_is_removed_only_if_it_is_certainly_dead(
    states, members, restarts, expected
):
    removed, starts = set(), []

    def described(_group):
        starts.extend([1] * restarts)
        return ["dead", "joining"]

    app = SimpleNamespace(
        spec=SimpleNamespace(instances=2),
        instances=SimpleNamespace(
            exited_s=time.monotonic() + 60, state=states.__getitem__, starts=lambda _: len(starts)
        ),
        traffic=lambda: Traffic(profile=AppProfile(), members=members, disconnected=(DEAD,)),
        evictions=SimpleNamespace(
            described_members=described, remove_from=lambda _, ids: removed.update(ids)
        ),
    )

    DeadMembers(app).remove()

    assert removed == expected

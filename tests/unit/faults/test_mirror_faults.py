"""The faults on MirrorMaker, against a real process, and on its target."""

from types import SimpleNamespace

import pytest

from faults import mirror_kill
from faults.mirror_kill import MirrorKill
from faults.mirror_target import MirrorTarget
from harness.core.cluster import Lease
from harness.core.errors import NotInjected, WaitTimeout
from harness.core.mirror import MIRROR
from harness.core.wait import wait_until
from harness.run.app.command_runtime import CommandRuntime, log_file
from harness.run.app.instances import InstanceSet
from tests.unit.fake_cluster import FakeCluster


@pytest.fixture
def instances(tmp_path):
    runtime = CommandRuntime("echo up; exec sleep 600", {"APP_STATE_ROOT": str(tmp_path)}, tmp_path)
    started = InstanceSet(runtime, lambda _: None, print)
    started.start(0)
    wait_until(log_file(tmp_path, 0).read_text, timeout_s=60, what="its first line")
    started.watcher.start()
    yield started
    started.close(kills=True)


def source(**mirror):
    lease = Lease(fault_id="1", hold_s=6.0, limit_s=30.0)
    return SimpleNamespace(fault_state={MIRROR: SimpleNamespace(**mirror)}, lease=lease)


@pytest.mark.parametrize("how", ["kill", "stop", "pause"])
def test_the_process_goes_down_and_returns(instances, how):
    fault, cluster = MirrorKill(how=how), source(instances=instances)

    assert fault.inject(cluster, ()).observed
    assert instances.state(0) != "running"
    assert fault.heal(cluster, ()).observed
    assert (instances.state(0), list(instances.unexpected_exits)) == ("running", [])


def test_a_signal_without_effect_is_not_confirmed(instances, monkeypatch):
    monkeypatch.setattr(mirror_kill, "_STATE_S", 0.05)
    monkeypatch.setitem(mirror_kill._SIGNALS, "kill", "SIGCONT")

    assert not MirrorKill().inject(source(instances=instances), ()).observed


@pytest.mark.usefixtures("instant_time")
def test_a_fault_on_the_target_needs_the_evidence_of_its_broker():
    target, unmoved = FakeCluster(), FakeCluster(ignores_damage=True)

    assert MirrorTarget().inject(source(view_of={"target": target}.get), ()).observed
    with pytest.raises(WaitTimeout, match="to exit"):
        MirrorTarget().inject(source(view_of={"target": unmoved}.get), ())


def test_a_run_without_a_mirror_cannot_inject_them():
    with pytest.raises(NotInjected, match="--mirror-maker"):
        MirrorKill().inject(SimpleNamespace(fault_state={}), ())

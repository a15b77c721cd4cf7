"""Each check of the disk faults confirms an effect, and does not confirm its absence."""

import base64
from dataclasses import dataclass, field, replace

import pytest

from faults.corrupt_batch import CorruptBatch, fails_checksum
from faults.disk_error import DiskError
from faults.disk_full import DiskFull
from faults.disk_slow import DiskSlow
from faults.disk_stall import DiskStall
from faults.disk_wipe import DiskWipe
from faults.power_loss import PowerLoss
from harness.core.cluster import Broker, Lease, NodeLayout
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, UsageError
from harness.core.evidence import format_details
from harness.core.fault import brief, evidence_labels, unmet_requirement
from tests.batches import old, v2
from tests.unit.fake_cluster import FakeCluster

LEASE = Lease(fault_id="1", hold_s=6.0, limit_s=30.0)
ONE = (Broker(1, "broker-1"),)
BATCH = v2(5, [1, 2])
LOST = {"orders-0": {"end_before": 9, "end_after": 5, "bytes": 100}}
ON_LOOP_DISKS = (
    DiskStall(),
    DiskSlow(),
    DiskFull(),
    DiskFull(restart=True),
    DiskError(),
    DiskWipe(),
    PowerLoss(how="device"),
)
CORRUPTIONS = (CorruptBatch(), CorruptBatch(file="index"), CorruptBatch(live=True))
_EFFECTS = {
    "disk_freeze": "blocked", "disk_fill": "no space", "disk_fail": "I/O error",
    "disk_limit": "slow", "disk_wipe": "empty", "disk_crash": "crashed",
    "flip_bit": "corrupt", "truncate_index": "corrupt",
}  # fmt: skip
_HEALS = {"disk_thaw", "disk_repair", "disk_unlimit", "restore_bit"}

pytestmark = pytest.mark.usefixtures("instant_time")


def flipped(batch):
    return batch[:-2] + bytes([batch[-2] ^ 1]) + batch[-1:]


@dataclass
class FakeDisks(FakeCluster):
    spec: ClusterSpec = field(default_factory=lambda: ClusterSpec(log_dirs=2, disk_mib=64))
    has_effect: bool = True
    heals: bool = True
    state: str = ""
    commands: list = field(default_factory=list)
    overrides: dict = field(default_factory=dict)

    def layout_of(self, broker):
        return NodeLayout(log_dirs=("/small", "/large"))

    def start(self, broker):
        super().start(broker)
        if self.heals and self.state == "corrupt":
            self.state = ""

    def ask_agent(self, broker, verb, **arguments):
        self.commands.append((verb, arguments))
        if isinstance(error := self.overrides.get(broker.node_id), Exception):
            raise error
        if verb in _EFFECTS and self.has_effect:
            self.state = _EFFECTS[verb]
        if verb in _HEALS and self.heals:
            self.state = ""
        if verb == "log_sizes":
            return {"logs": [{"bytes": 9 if arguments["log_dirs"] == ["/large"] else 1}]}
        is_corrupt = self.state == "corrupt"
        return {
            "writes": {"/large": self.state or "written"},
            "seconds": 1.0 if self.state == "slow" else 0.01,
            "logs": LOST,
            "files": 0 if self.state == "empty" else 3,
            "synced_kept": True,
            "unsynced_lost": self.state == "crashed",
            "log": "orders-0",
            "path": "/p",
            "position": 0,
            "offset": 5,
            "log_end": 9,
            "tail_bytes": 100,
            "size": 3 if is_corrupt else 8,
            "base64": base64.b64encode(flipped(BATCH) if is_corrupt else BATCH),
            **self.overrides,
        }


def cluster(**settings):
    return FakeDisks(**settings).leased(LEASE)


every_fault = pytest.mark.parametrize("fault", [*ON_LOOP_DISKS, *CORRUPTIONS], ids=brief)


@every_fault
def test_an_effect_and_its_end_are_confirmed(fault):
    disks = cluster()

    evidence = [fault.inject(disks, ONE), fault.heal(disks, ONE), fault.heal(disks, ONE)]

    assert [each.observed for each in evidence] == [True] * 3
    assert "{" not in format_details(evidence[0].details, evidence_labels(fault))


@every_fault
def test_a_fault_without_an_effect_is_not_confirmed(fault):
    assert not fault.inject(cluster(has_effect=False), ONE).observed


@every_fault
def test_a_heal_without_an_effect_is_not_confirmed(fault):
    disks = cluster(heals=False)
    fault.inject(disks, ONE)

    assert not fault.heal(disks, ONE).observed


@every_fault
def test_healing_is_safe_before_the_injection(fault):
    assert fault.heal(cluster(), ONE).observed


@pytest.mark.parametrize(
    ("fault", "overrides"),
    [
        (DiskFull(), {"writes": {"/large": "I/O error"}}),
        (DiskStall(), {"writes": {"/small": "written", "/large": "blocked"}}),
        (DiskSlow(), {"seconds": 1.0}),
        (PowerLoss(how="device"), {"synced_kept": False}),
    ],
    ids=["another error", "one disk of two", "slow without the limit", "synced data lost"],
)
def test_another_effect_is_not_confirmed(fault, overrides):
    assert not fault.inject(cluster(overrides=overrides), ONE).observed


@pytest.mark.parametrize("fault", [DiskWipe(), PowerLoss(how="device"), CorruptBatch()], ids=brief)
def test_the_verifier_learns_what_was_destroyed(fault):
    assert fault.traits.destroys_data
    assert fault.inject(cluster(), ONE).details["cut"] == {1: LOST}


@pytest.mark.parametrize("fault", [DiskWipe(), PowerLoss(how="device"), CorruptBatch()], ids=brief)
def test_a_later_failure_does_not_hide_what_was_destroyed(fault):
    disks = cluster()
    disks.overrides = {2: ClusterBroken("no agent")}

    evidence = fault.inject(disks, disks.brokers[:2])

    assert not evidence.observed
    assert (evidence.details["cut"], evidence.details["error"]) == ({1: LOST}, "no agent")


@pytest.mark.parametrize(("log_dir", "folder"), [(None, "/large"), (1, "/small")])
def test_one_log_directory_fails(log_dir, folder):
    disks = cluster()

    DiskError(log_dir=log_dir).inject(disks, ONE)

    assert [entry for entry in disks.commands if entry[0] == "disk_fail"] == [
        ("disk_fail", {"folder": folder})
    ]


def test_a_controller_is_not_wiped():
    disks = cluster()

    with pytest.raises(UsageError, match="not a broker"):
        DiskWipe().inject(disks, [Broker(101, "controller-101")])

    assert (disks.commands, disks.log) == ([], [])


@pytest.mark.parametrize("fault", ON_LOOP_DISKS, ids=brief)
def test_a_fault_gets_disks_or_is_rejected_before_it_changes_anything(fault):
    plain = cluster(spec=ClusterSpec())

    assert fault.adapt_cluster(plain.spec) == replace(plain.spec, disk_mib=2048)
    assert fault.adapt_cluster(ClusterSpec(disk_mib=100)).disk_mib == 100
    assert unmet_requirement(fault, plain.spec) is None
    assert "built-in cluster" in unmet_requirement(fault, ClusterSpec(compose="c.yaml"))
    with pytest.raises(UsageError, match="disk_mib=2048"):
        fault.inject(plain, ONE)
    assert (plain.commands, plain.log) == ([], [])


def test_the_default_power_loss_needs_no_disks():
    assert PowerLoss().adapt_cluster(ClusterSpec()) == ClusterSpec()
    assert unmet_requirement(PowerLoss(), ClusterSpec(compose="c.yaml")) is None


def test_a_log_directory_must_exist():
    assert "needs --log-dirs 2" in unmet_requirement(DiskFull(log_dir=2), ClusterSpec())


@pytest.mark.parametrize(
    ("kind", "parameters"),
    [
        (PowerLoss, {"how": "gently"}),
        (PowerLoss, {"how": "device", "topic": "orders"}),
        (DiskFull, {"log_dir": 0}),
        (DiskSlow, {"kib_per_s": 1}),
        (DiskSlow, {"iops": 0}),
        (DiskSlow, {"kib_per_s": 100, "iops": 10}),
        (CorruptBatch, {"file": "checkpoint"}),
        (CorruptBatch, {"file": "index", "live": True}),
        (CorruptBatch, {"partition": 0}),
    ],
)
def test_bad_parameters_are_rejected(kind, parameters):
    with pytest.raises(UsageError):
        kind(**parameters)


@pytest.mark.parametrize("batch", [BATCH, old(0, [1], magic=0), old(0, [1, 2], codec=1)])
def test_a_flipped_bit_fails_the_checksum_in_every_format(batch):
    assert not fails_checksum(batch)
    assert fails_checksum(flipped(batch))
    assert not fails_checksum(batch[:-1])
    assert not fails_checksum(b"")

"""Copying replicas out of containers, with an agent whose answers are real tar streams."""

import io
import json
import tarfile
from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import pytest

from harness.cluster.evidence.segments import (
    BrokerDisk,
    copy_metadata,
    copy_replicas,
    copy_transactions,
)
from harness.core.errors import ClusterBroken
from harness.journals.records import as_json

FILES: Mapping[str, bytes] = {
    "meta.properties": b"node.id=1\n",
    "replication-offset-checkpoint": b"0\n0\n",
    "orders-0/00000000000000000000.log": b"x" * 5000,
    "orders-0/00000000000000000000.index": b"i" * 100,
    "orders-0/leader-epoch-checkpoint": b"0\n0\n",
    "orders-0/00000000000000000007.log.deleted": b"gone",
    "__consumer_offsets-0/00000000000000000000.log": b"y" * 5000,
}
TOPICS = {"orders": 1}


class TarAgent:
    """Lists and packs files as `stat` and `tar` do; loses what it is told to lose."""

    def __init__(self, files: Mapping[str, bytes] = FILES, *, cut: Sequence[int] = ()) -> None:
        self.files = files
        self.cuts = list(cut)
        self.asked: list[str] = []

    def stream(
        self, command: Sequence[str], *, may_end_in: Collection[int] = (0,)
    ) -> Iterator[bytes]:
        is_listing = "listed" in command[2]
        self.asked.append("sh" if is_listing else "tar")
        if is_listing:
            lines = [f"{len(c)} {len(c) // 512 + 1} {name}\n" for name, c in self.files.items()]
            content = "".join([*lines, "listed\n"]).encode()
        else:
            content = self._packed(command[4:])
        if self.cuts and (keep := self.cuts.pop(0)) >= 0:
            content = content[:keep]
        yield from (content[at : at + 700] for at in range(0, len(content), 700))

    def _packed(self, names: Sequence[str]) -> bytes:
        packed = io.BytesIO()
        with tarfile.open(fileobj=packed, mode="w", format=tarfile.GNU_FORMAT) as archive:
            for name in names:
                entry = tarfile.TarInfo(name)
                entry.size = len(self.files[name])
                archive.addfile(entry, io.BytesIO(self.files[name]))
        return packed.getvalue()


class BrokenAgent(TarAgent):
    def stream(
        self, command: Sequence[str], *, may_end_in: Collection[int] = (0,)
    ) -> Iterator[bytes]:
        raise ClusterBroken("sh ended in 2: no such folder.")


def copied(tmp_path: Path, agent: TarAgent, **changes: Any) -> dict[str, Any]:
    """Copy one broker's replicas and return the manifest."""
    limit_bytes = changes.pop("limit_bytes", 1 << 30)
    known: dict[str, Any] = {
        "node_id": 1,
        "service": "broker-1",
        "stream": agent.stream,
        "log_dirs": ("/data",),
    }
    source = BrokerDisk(**{**known, **changes})
    copy_replicas([source], TOPICS, tmp_path, limit_bytes=limit_bytes)
    return dict(json.loads((tmp_path / "replicas.json").read_text()))


def names(tmp_path: Path) -> list[str]:
    root = tmp_path / "broker-1"
    return sorted(str(path.relative_to(root)) for path in root.rglob("*") if path.is_file())


WANTED = [
    "data/meta.properties",
    "data/orders-0/00000000000000000000.log",
    "data/orders-0/leader-epoch-checkpoint",
    "data/replication-offset-checkpoint",
]


def test_segments_and_checkpoints_of_the_topics_are_copied_and_nothing_else(
    tmp_path: Path,
) -> None:
    manifest = copied(tmp_path, TarAgent())

    assert names(tmp_path) == WANTED
    assert (
        tmp_path / "broker-1/data/orders-0/00000000000000000000.log"
    ).read_bytes() == b"x" * 5000
    broker = manifest["brokers"]["1"]
    assert (broker["copied"], broker["why"], broker["partitions"]) == (True, None, ["orders-0"])


@pytest.mark.parametrize("cut", [(0,), (-1, 0), (-1, 700), (-1, 3000), (20,)])
def test_a_copy_that_the_engine_interrupts_is_retried(tmp_path: Path, cut: Sequence[int]) -> None:
    agent = TarAgent(cut=cut)

    assert copied(tmp_path, agent)["brokers"]["1"]["copied"] is True
    assert names(tmp_path) == WANTED
    assert len(agent.asked) == 3


def test_a_copy_that_keeps_failing_is_not_marked_as_copied(tmp_path: Path) -> None:
    broker = copied(tmp_path, TarAgent(cut=(-1, 900, 900, 900)))["brokers"]["1"]

    assert broker["copied"] is False
    assert broker["why"] == "4 of 4 files were not copied, including meta.properties"
    assert names(tmp_path) == []


def test_more_than_the_limit_is_not_copied_at_all(tmp_path: Path) -> None:
    manifest = copied(tmp_path, TarAgent(), limit_bytes=4999)

    assert "--replica-limit-mib" in manifest["reasons"][0]
    assert manifest["brokers"]["1"]["copied"] is False
    assert names(tmp_path) == []


@pytest.mark.parametrize(
    ("agent", "changes", "why"),
    [
        (BrokenAgent(), {}, "no such folder"),
        (TarAgent(), {"log_dirs": ()}, "its log directory is unknown"),
    ],
)
def test_a_failed_copy_is_reported(
    tmp_path: Path, agent: TarAgent, changes: dict[str, Any], why: str
) -> None:
    broker = copied(tmp_path, agent, **changes)["brokers"]["1"]

    assert broker["copied"] is False
    assert why in broker["why"]


def test_a_broker_without_a_replica_has_been_copied_all_the_same(tmp_path: Path) -> None:
    broker = copied(tmp_path, TarAgent({"meta.properties": b"node.id=1\n"}))["brokers"]["1"]

    assert (broker["copied"], broker["partitions"]) == (True, [])


# --- the metadata log


def node(agent):
    return BrokerDisk(node_id=1, service="broker-1", stream=agent.stream, log_dirs=("/data",))


def test_the_metadata_log_is_copied_and_nothing_beside_it(tmp_path: Path) -> None:
    files = {
        **FILES,
        "__cluster_metadata-0/00000000000000000000.log": b"m" * 3000,
        "__cluster_metadata-0/leader-epoch-checkpoint": b"0\n0\n",
        "__cluster_metadata-0/quorum-state": b"{}",
    }
    copy_metadata([node(TarAgent(files))], tmp_path)

    found = {path.relative_to(tmp_path) for path in tmp_path.rglob("*") if path.is_file()}
    assert found == {Path("broker-1/metadata/__cluster_metadata-0/00000000000000000000.log")}


def test_a_node_without_a_metadata_log_has_none_copied(tmp_path: Path) -> None:
    copy_metadata([node(TarAgent())], tmp_path)

    assert list(tmp_path.rglob("*")) == []


def test_a_metadata_log_that_gets_lost_is_a_warning(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    files = {"__cluster_metadata-0/00000000000000000000.log": b"m" * 3000}
    lossy = TarAgent(files, cut=[-1, 600, 600, 600])

    copy_metadata([node(lossy)], tmp_path)

    assert "Cannot copy the metadata log of broker-1" in caplog.text
    assert [path for path in tmp_path.rglob("*") if path.is_file()] == []


COORDINATORS: Mapping[str, bytes] = {
    **FILES,
    "__transaction_state-0/00000000000000000000.log": b"t" * 900,
    "__transaction_state-0/00000000000000000000.index": b"i" * 100,
    "__transaction_state-0/leader-epoch-checkpoint": b"0\n0\n",
    "__transaction_state-1/00000000000000000000.log": b"",
}


def copied_transactions(tmp_path: Path, agent: TarAgent):
    source = BrokerDisk(node_id=1, service="broker-1", stream=agent.stream, log_dirs=("/a", "/b"))
    return copy_transactions([source], tmp_path)


def test_the_logs_of_transaction_coordinators_are_copied_from_every_disk(tmp_path: Path) -> None:
    told = copied_transactions(tmp_path, TarAgent(COORDINATORS))

    assert told.why is None
    log = "__transaction_state-0/00000000000000000000.log"
    assert [name for name in names(tmp_path) if (tmp_path / "broker-1" / name).stat().st_size] == [
        f"transactions-2/{log}",
        f"transactions/{log}",
    ]


def test_the_share_coordinators_log_is_copied_beside_them(tmp_path):
    log = "__share_group_state-4/00000000000000000000.log"

    assert copied_transactions(tmp_path, TarAgent({log: b"s" * 100})).why is None
    assert names(tmp_path) == [f"share-state-2/{log}", f"share-state/{log}"]


def test_a_broker_without_transactions_has_none_to_copy(tmp_path: Path) -> None:
    assert copied_transactions(tmp_path, TarAgent()).why is None
    assert names(tmp_path) == []


def test_a_broker_whose_transactions_were_not_copied_is_named(tmp_path: Path) -> None:
    told = copied_transactions(tmp_path, BrokenAgent())

    assert told.why == "broker-1: sh ended in 2: no such folder"


def test_the_manifest_says_when_the_transactions_were_copied(tmp_path: Path) -> None:
    source = node(TarAgent(COORDINATORS))

    told = copy_transactions([source], tmp_path)
    copy_replicas([source], TOPICS, tmp_path, transactions=told)

    manifest = json.loads((tmp_path / "replicas.json").read_text())
    assert manifest["transactions"] == as_json(told)
    assert told.asked_ns <= manifest["from_ns"]

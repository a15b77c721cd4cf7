"""When a program is ready for its first input, and whether it uses another partitioner."""

import threading
import time
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

from harness.app_records.placement import HASHES, partition_of
from harness.core.app.model import AppSpec
from harness.core.app.traffic import AppProfile, Traffic
from harness.core.errors import UsageError
from harness.run.app.first_reads import FirstReads
from harness.run.app.partitioning import other_partitioners
from harness.run.app.startup import Startup

KEYS = [b"customer-%d" % n for n in range(20)]


def ready_after_s(monkeypatch, requests, *, instances=1):
    """`requests` has the time, the API and the partition of each. One at 0 s is an earlier one."""
    now = SimpleNamespace(s=0.0)
    monkeypatch.setattr(time, "monotonic", lambda: now.s)

    def sent():
        own = [request[1:] for request in requests if request[0] <= now.s]
        return {each: own.count(each) for each in own}

    def sample():
        return Traffic(profile=AppProfile(), requests={api: n for (api, _), n in sent().items()})

    watch = SimpleNamespace(
        sample=sample,
        reads_of=lambda _: {each: n for each, n in sent().items() if each[0] != "JoinGroup"},
    )
    spec = AppSpec(input="in", outputs=("out",), partitions=2, instances=instances)
    reads = FirstReads(spec, watch)
    while not reads.is_settled():
        now.s += 0.5
    return now.s


BOTH = [(2, "Fetch", 0), (2, "Fetch", 1)]


@pytest.mark.parametrize(
    ("requests", "settings", "expected_s"),
    [
        pytest.param(BOTH, {}, 2, id="it fetches every partition"),
        pytest.param([(2, "Fetch", 0), (7, "Fetch", 1)], {}, 7, id="one is late"),
        pytest.param([(0, "Fetch", 1), (2, "Fetch", 0), (7, "Fetch", 1)], {}, 7, id="a restart"),
        pytest.param([(2, "ListOffsets", 0), (2, "ListOffsets", 1)], {}, 12, id="it only lists"),
        pytest.param(BOTH, {"instances": 2}, 4, id="another instance may come"),
        pytest.param([*BOTH, (3, "JoinGroup", 0)], {"instances": 2}, 6.5, id="one has come"),
        pytest.param([], {}, 60, id="it never reads"),
    ],
)
def test_no_input_is_sent_until_the_program_reads(monkeypatch, requests, settings, expected_s):
    assert ready_after_s(monkeypatch, requests, **settings) == expected_s


def test_a_fed_service_whose_requests_cannot_be_read_is_refused_after_the_baseline(monkeypatch):
    monkeypatch.setattr(Startup, "_observe", lambda _: None)
    app = MagicMock(**{"runtime.last_output.return_value": b""})
    app.traffic.return_value = Traffic(profile=AppProfile())
    app.stages, app.named = [app], str
    context = SimpleNamespace(stop=threading.Event())

    with pytest.raises(UsageError, match="listener without TLS"):
        Startup(path=app, setup=None, context=context, clients=()).baseline(is_hit=False)


@pytest.mark.parametrize("partitioner", HASHES)
def test_the_partitions_of_the_keys_show_the_partitioner(partitioner):
    placed = {key: partition_of(key, 0, 6, partitioner) for key in KEYS}

    assert other_partitioners(placed, 6) == [partitioner] * (partitioner != "murmur2")


@pytest.mark.parametrize(
    "placed",
    [dict.fromkeys(KEYS, 0), {key: partition_of(key, 0, 6, "crc32") for key in KEYS[:3]}],
    ids=["no hash fits", "there are few keys"],
)
def test_other_placements_show_none(placed):
    assert other_partitioners(placed, 6) == []

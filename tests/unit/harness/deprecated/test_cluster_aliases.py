"""The released methods of `Cluster` that are now functions in a fault's module."""

import pytest

from harness.cluster.kafka_cluster import KafkaCluster
from harness.core.cluster import Broker, Lease, Links
from harness.deprecated.fault_methods import FaultMethodAliases
from harness.deprecated.members import method_of
from tests.unit.fake_cluster import FakeCluster

ONE, TWO = Broker(1, "broker-1"), Broker(2, "broker-2")


def test_each_alias_works_and_warns_its_caller():
    cluster = FakeCluster(exits={1: [143]})
    cluster.leased(Lease(fault_id="1", hold_s=2.0, limit_s=30.0))

    with pytest.warns(DeprecationWarning, match="is deprecated") as warned:  # noqa: PT031
        assert cluster.is_shut_down_cleanly(ONE)
        assert cluster.cut_tail(ONE, topic="orders", partition=0, offset=3)[0].bytes_cut == 700
        assert cluster.log_sizes(ONE) == {("orders", 0): 300}
        cluster.stall_fetches([(ONE, TWO)])
        cluster.collect_garbage(ONE, duration_s=4, pauses_s=1.5)
        assert cluster.gc_pauses_s(ONE) == [0.95, 0.95]
        cluster.end_collections(ONE)

    assert cluster.log == [
        "cut_tail 1 orders 0 3",
        "drop_requests 1 [(1, 2)]",
        "collect 1 4",
        "end 1",
    ]
    assert cluster.pauses_wanted_s == {1: 1.5}
    assert [warning.filename for warning in warned] == [__file__] * 7
    assert issubclass(KafkaCluster, FaultMethodAliases)


def test_renamed_methods_work_for_old_callers_and_for_old_test_doubles():
    class New(Links):
        def remove_filters(self):
            return "new"

    class Old(Links):
        def mend(self):
            return "old"

    with pytest.deprecated_call(match="use remove_filters"):
        assert New().mend() == "new"
    assert [method_of(each(), "remove_filters", old="mend")() for each in (New, Old)] == [
        "new",
        "old",
    ]

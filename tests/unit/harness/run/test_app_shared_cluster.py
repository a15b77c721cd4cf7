"""On a cluster with other people's topics, a program's run neither reads nor names what is new."""

from types import SimpleNamespace

import pytest

from harness.core.app.model import AppSpec
from harness.core.errors import ClusterBroken
from harness.run.app import commits
from harness.run.app.other_topics import OtherTopics

SPEC = AppSpec(command="billing", input="orders", outputs=("invoices",), partitions=3)


@pytest.mark.parametrize(
    ("is_shared", "expected"), [(True, ["billing"]), (False, ["billing", "payroll"])]
)
def test_a_new_group_is_the_programs_once_it_has_committed(monkeypatch, is_shared, expected):
    groups = ["old"]
    monkeypatch.setattr(commits, "group_ids", lambda _: groups)
    admin = SimpleNamespace(group_offsets=lambda group, *_, **__: {0: 5} if group < "p" else {})
    watch = commits.CommitWatch(None, admin, SPEC, print, is_shared=is_shared)
    groups += ["billing", "payroll"]

    watch.list_groups()

    assert watch.groups == expected


def test_a_new_topic_is_neither_read_nor_named():
    partitions = {("orders", 0): SimpleNamespace(replicas=[1])}
    spec = SimpleNamespace(allow_other_topics=True, backend=SimpleNamespace(owns_cluster=False))
    cluster = SimpleNamespace(spec=spec, brokers=[1, 2, 3])
    context = SimpleNamespace(cluster=cluster, replaced_unreplicated=())
    topics = OtherTopics(SPEC, context, SimpleNamespace(partitions=lambda **_: partitions))
    assert list(topics.pending([], 100, None)) == []
    partitions["salaries", 0] = SimpleNamespace(replicas=[1])

    with pytest.raises(ClusterBroken, match="are not read"):
        list(topics.pending([], 100, None))

    assert topics.unreplicated().topics == ()

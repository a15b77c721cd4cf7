"""A program's run does not read the topics that the program may read under their real names."""

from types import SimpleNamespace

from harness.core.app.model import AppSpec
from harness.run.app.other_topics import OtherTopics


def test_a_readable_topic_is_not_searched_for_inputs():
    spec = AppSpec(
        command="billing",
        input="orders",
        outputs=("invoices",),
        partitions=3,
        readable_topics=("rates",),
    )
    partitions = {(topic, 0): SimpleNamespace(replicas=[1]) for topic in ("orders", "rates")}
    # It has no method that could read a topic.
    admin = SimpleNamespace(partitions=lambda **_: partitions)

    assert list(OtherTopics(spec, SimpleNamespace(), admin).pending([], 100, None)) == []

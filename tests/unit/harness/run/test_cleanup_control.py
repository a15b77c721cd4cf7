"""What a run does after the load, and at its end, for topics that remove records."""

import threading
from unittest.mock import Mock, call

import pytest

from harness.core.cluster import TopicSpec
from harness.run import cleanup_control
from harness.run.parts import RunParts

RETENTION = {"retention.ms": "5000"}


@pytest.fixture
def controlled(monkeypatch, tmp_path):
    """Return a function that gives a topic's parts, and the log of what they call."""

    def control(config):
        log = Mock(**{"starts.deleter.failure": None, "starts.sampler.failure": None})
        monkeypatch.setattr(cleanup_control, "LogStarts", lambda *_: log.starts)
        context = Mock(cluster=log.cluster, parts=RunParts(), stop=threading.Event())
        context.run_dir.path = tmp_path
        topic = TopicSpec(
            name="orders", partitions=1, replication_factor=3, config=config, record_bytes=100
        )
        cleanup_control.control_cleanup((topic,), context)
        log.reset_mock()
        return context.parts, log.mock_calls

    return control


def test_the_removal_stops_after_the_load_and_the_sampling_at_the_end(controlled):
    parts, calls = controlled(RETENTION)

    parts.after_load()
    parts.close()

    assert calls == [
        call.starts.deleter.stop(),
        call.cluster.alter_topic("orders", {"retention.ms": "-1"}),
        call.starts.deleter.stop(),
        call.starts.sampler.stop(),
        call.starts.sample_replicas(),
    ]


def test_remote_segments_are_copied_even_if_the_load_never_ended(controlled):
    parts, calls = controlled(RETENTION | {"remote.storage.enable": "true"})

    parts.close()

    assert calls[-1] == call.cluster.copy_remote_segments("orders")

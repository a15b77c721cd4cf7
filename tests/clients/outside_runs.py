"""What a run does with the cluster of --bootstrap, without its clients."""

from contextlib import ExitStack, closing
from dataclasses import replace

import pytest

from harness.cluster import own_names
from harness.cluster.outside_cluster import connect
from harness.core.contract import Contract
from harness.core.deployment.spec import ClusterSpec
from tests.clients.mock_service import MockService
from tests.scenarios import scenario_of


class _NoGuard:
    """The real one would delete a run's topics when the test process ends."""

    is_triggered = False

    def trigger(self):
        self.is_triggered = True

    def dismiss(self):
        assert not self.is_triggered


def topics_of(**settings):
    flags = {"app": "./billing", "app_input": "orders", "app_output": "invoices"}
    return replace(scenario_of(flags).workload, **settings).topics(
        Contract(replication_factor=1, min_isr=1)
    )


@pytest.fixture
def start():
    """Return a function that starts a service."""
    with ExitStack() as stack:
        yield lambda kind=MockService: stack.enter_context(closing(kind()))


@pytest.fixture
def said():
    return []


@pytest.fixture
def join(start, said, tmp_path, monkeypatch):
    """Return a function that connects as a run does; with `is_prefixed`, as that of a program."""
    monkeypatch.setattr(own_names, "guard", lambda *_: _NoGuard())
    with ExitStack() as stack:

        def join(service, *, is_prefixed=True, **more):
            bootstrap = service.access.bootstrap
            spec = ClusterSpec(
                kafka="unknown", bootstrap=bootstrap, is_prefixed=is_prefixed, **more
            )
            cluster = connect(spec, folder=tmp_path, say=said.append)
            stack.callback(cluster._record.end)
            if is_prefixed:
                stack.callback(cluster._close)
            return cluster

        yield join

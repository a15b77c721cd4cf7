"""The negative controls of the faults on a program's dependencies."""

from collections import Counter
from types import SimpleNamespace

import pytest

from faults.service_cut import ServiceCut
from faults.service_kill import ServiceKill
from faults.service_pause import ServicePause
from faults.support import dependencies
from harness.cluster.docker.service_dependency import sockets_in
from harness.core.app.model import APP
from harness.core.cluster import Answer, Lease
from harness.core.errors import NotInjected

FAULTS = [ServiceCut(), ServiceCut(how="reset"), ServicePause(), ServiceKill()]


class Service:
    name, status, link, obeys = "db", "running", Answer.ANSWERED, True

    def state(self):
        return self.status

    def probe(self):
        return Answer.REFUSED if self.status == "exited" else self.link

    def cut(self, lease, *, resets):
        if self.obeys:
            self.link = Answer.REFUSED if resets else Answer.UNREACHABLE

    def remove_filters(self):
        if self.obeys:
            self.link = Answer.ANSWERED

    def command(self, action):
        return ["true"]

    def apply(self, action):
        if self.obeys:
            self.status = {"kill": "exited", "pause": "paused"}.get(action, "running")


@pytest.fixture
def cluster(monkeypatch):
    monkeypatch.setattr(dependencies, "occurs", lambda condition, **_: condition())
    service = Service()
    app = SimpleNamespace(
        dependencies=lambda: ["db"],
        dependency=lambda _: service,
        tally=Counter(),
        await_dump=lambda: True,
    )
    lease = Lease(fault_id="1", hold_s=1, limit_s=60)
    return SimpleNamespace(
        fault_state={APP: app}, lease=lease, remove_filters=service.remove_filters, service=service
    )


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("ignored", [None, "inject", "heal"])
def test_only_a_phase_that_has_an_effect_is_confirmed(cluster, fault, ignored):
    for phase in ("inject", "heal"):
        cluster.service.obeys = phase != ignored

        assert getattr(fault, phase)(cluster, ()).observed == (phase != ignored)


@pytest.mark.parametrize("fault", FAULTS)
def test_a_service_that_is_already_unreachable_is_not_hit(cluster, fault):
    cluster.service.link = Answer.UNREACHABLE

    with pytest.raises(NotInjected, match="accepts no connection"):
        fault.inject(cluster, ())


def test_an_ipv4_connection_of_an_ipv6_socket_is_read():
    mapped = b"0000000000000000FFFF0000"
    table = b"heading\n 0: %s020012AC:1538 %s030012AC:C350 01\n" % (mapped, mapped)

    assert list(sockets_in(table)) == [(("172.18.0.2", 5432), ("172.18.0.3", 50000))]

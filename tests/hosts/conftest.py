"""`make hosts-test` runs these tests as root, once in each environment."""

import pytest

from harness.core.version import DEFAULT_KAFKA
from harness.provision import images
from tests.hosts.environments import KINDS, running_host
from tests.suites.foreign_image import build_foreign_image


@pytest.fixture(scope="session")
def foreign_image():
    return build_foreign_image(DEFAULT_KAFKA)


@pytest.fixture(scope="session", params=KINDS)
def host(request, foreign_image, tmp_path_factory):
    """The engines have no network, so they get this machine's images."""
    own = [
        images.ensure_agent_image(say=print),
        images.ensure_broker_image(DEFAULT_KAFKA, say=print),
        foreign_image,
    ]
    with running_host(request.param, own, tmp_path_factory.mktemp(request.param)) as running:
        yield running

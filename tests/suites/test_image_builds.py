"""Building an image on a real engine."""

import docker
import pytest

from harness.core.errors import EnvironmentBroken
from harness.provision import images

pytestmark = [pytest.mark.docker, pytest.mark.nightly]


def test_a_failed_build_leaves_no_container(tmp_path, monkeypatch):
    base = images.ensure_base_image(say=print)
    (tmp_path / "packages").mkdir()
    (tmp_path / "packages/Dockerfile").write_text(f"FROM {base}\nRUN exit 3\n")
    monkeypatch.setattr(images, "compose_folder", lambda: tmp_path)
    containers = docker.from_env().containers
    before = containers.list(all=True)

    with pytest.raises(EnvironmentBroken, match="a broken image"):
        images.ensure_image("kafka-chaos/broken:1", "packages", {}, "a broken image", print)

    assert containers.list(all=True) == before

import confluent_kafka
import pytest

from workloads.clients.old_releases import without_unknown


@pytest.mark.parametrize(
    ("release", "is_kept"), [("2.2.0", False), ("2.3.0-RC1", True), ("2.16.0", True)]
)
def test_a_release_gets_only_the_settings_that_it_has(monkeypatch, release, is_kept):
    monkeypatch.setattr(confluent_kafka, "libversion", lambda: (release, 0))

    config = without_unknown({"retry.backoff.ms": 50, "retry.backoff.max.ms": 500})

    assert list(config) == ["retry.backoff.ms", "retry.backoff.max.ms"][: 1 + is_kept]

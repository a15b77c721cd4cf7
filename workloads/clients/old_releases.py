"""Leaves out the settings that an old librdkafka rejects."""

import sys

from harness.core.version import numbers
from workloads.clients.client_config import Config

_FIRST_RELEASES = {"retry.backoff.max.ms": (2, 3)}
"""Before 2.3, the backoff of a retry does not grow."""


def without_unknown(config: Config) -> Config:
    """Return the settings that the loaded library knows. Other libraries get all of them."""
    module = sys.modules.get("confluent_kafka")
    if module is None or getattr(module, "stood_in_for", None):
        return config
    loaded = numbers(module.libversion()[0].partition("-")[0])
    return {key: value for key, value in config.items() if loaded >= _FIRST_RELEASES.get(key, ())}

"""Match the settings of a stored campaign, and keep its default Kafka version."""

import json
from collections.abc import Mapping
from typing import Any

from harness.core.errors import UsageError
from harness.core.scenario import Scenario
from harness.core.settings.record import RunSettings
from harness.core.version import DEFAULT_KAFKA
from kafka_chaos.configuration.configure import MakeScenario, configure

Settings = Mapping[str, Any]


class NothingToResume(UsageError):
    """No stored campaign has the requested settings."""


def plain(value: Any) -> Any:  # noqa: ANN401 (any setting)
    """Return a value as it would be after a round trip through JSON."""
    return json.loads(json.dumps(value, default=repr))


def has_settings(stored: Settings, wanted: Settings) -> bool:
    """Return whether `stored` includes all of `wanted`. A setting that it lacks was not set."""
    return all(stored.get(name) == value for name, value in wanted.items())


def on_default_kafka(version: str) -> MakeScenario:
    """Return `configure` as it would behave if `version` were the default Kafka version."""

    def make(settings: RunSettings) -> Scenario:
        scenario = configure(settings)
        is_default = scenario.cluster.unpatched_kafka == DEFAULT_KAFKA
        if is_default and not settings.has("kafka") and scenario.cluster.is_ours:
            return configure(settings.replace(kafka=version))
        return scenario

    return configure if version == DEFAULT_KAFKA else make

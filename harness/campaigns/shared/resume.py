"""Match the settings of a stored campaign, which may come from an earlier release."""

import json
from collections.abc import Callable, Mapping
from dataclasses import MISSING, fields
from typing import Any

from harness.core.errors import UsageError
from harness.core.scenario import Scenario
from harness.core.version import DEFAULT_KAFKA

Settings = Mapping[str, Any]
MakeScenario = Callable[[Settings, Any], Scenario]
"""Builds the scenario for a set of flags and a topic name."""

_UNRECORDED_DEFAULT_KAFKA = "4.3.1"
"""The default version of the releases that did not store it."""


class NothingToResume(UsageError):
    """No stored campaign has the requested settings."""


def plain(value: Any) -> Any:  # noqa: ANN401 (any setting)
    """Return a value as it would be after a round trip through JSON."""
    return json.loads(json.dumps(value, default=repr))


def with_defaults(kind: type, stored: Settings) -> dict[str, Any]:
    """Add to the stored fields of a dataclass the defaults of those that it has gained since."""
    defaults = {
        entry.name: entry.default if entry.default_factory is MISSING else entry.default_factory()
        for entry in fields(kind)
        if entry.default is not MISSING or entry.default_factory is not MISSING
    }
    return {**plain(defaults), **stored}


def default_kafka_of(stored: Settings) -> str:
    """Return the Kafka version that was the default when a campaign started."""
    return str(stored.get("default_kafka", _UNRECORDED_DEFAULT_KAFKA))


def has_settings(stored: Settings, wanted: Settings) -> bool:
    """Return whether `stored` includes all of `wanted`. A setting that it lacks was not set."""
    stored = {**stored, "default_kafka": default_kafka_of(stored)}
    return all(stored.get(name) == value for name, value in wanted.items())


def on_default_kafka(make: MakeScenario, version: str) -> MakeScenario:
    """Return `make` as it would behave if `version` were the default Kafka version."""

    def make_on_version(flags: Settings, topic: str | None) -> Scenario:
        scenario = make(flags, topic)
        is_default = scenario.cluster.unpatched_kafka == DEFAULT_KAFKA
        if is_default and flags.get("kafka") is None and scenario.cluster.is_ours:
            return make({**flags, "kafka": version}, topic)
        return scenario

    return make if version == DEFAULT_KAFKA else make_on_version

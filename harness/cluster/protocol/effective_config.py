"""Compare a requested broker or topic configuration with the one that Kafka reports."""

from collections.abc import Mapping

from harness.core.errors import ClusterBroken


def takes_effect(requested: Mapping[str, str], effective: Mapping[str, str]) -> bool:
    """Return whether every requested property has an equivalent effective value."""
    return all(
        key in effective and _same_value(effective[key], value) for key, value in requested.items()
    )


def reject_ignored_config(
    subject: str, requested: Mapping[str, str], effective: Mapping[str, str]
) -> None:
    """Raise ClusterBroken if a requested property is unknown or has a different value.

    Kafka silently ignores a misspelled property, so the run would test the wrong configuration.
    """
    for key, value in sorted(requested.items()):
        if key not in effective:
            raise ClusterBroken(
                f"{subject} does not know the property {key!r}: check the spelling, and that this "
                "Kafka version supports it."
            )
        if not _same_value(effective[key], value):
            raise ClusterBroken(
                f"{subject} runs with {key}={effective[key]}, but {value} was requested."
            )


def _same_value(effective: str, requested: str) -> bool:
    if effective.lower() == requested.lower():
        return True
    try:
        return float(effective) == float(requested)
    except ValueError:
        return sorted(part.strip() for part in effective.split(",")) == sorted(
            part.strip() for part in requested.split(",")
        )

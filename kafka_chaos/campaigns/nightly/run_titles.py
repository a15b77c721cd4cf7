"""Display titles for the runs of a nightly campaign."""

from collections.abc import Mapping
from typing import Any

from kafka_chaos.campaigns.nightly.run_log import FROM_MATRIX
from kafka_chaos.campaigns.shared.repetitions import AGAIN, REPEATS

_FORMATTED_SEPARATELY = (
    "number",
    "scenario",
    "workload",
    "acks",
    "min_isr",
    "seed",
    AGAIN,
    FROM_MATRIX,
)


def title(settings: Mapping[str, Any]) -> str:
    """Return a run's settings and repetition number as one line."""
    others = {
        name: settings[name] for name in sorted({*settings}.difference(_FORMATTED_SEPARATELY))
    }
    parts = (
        settings["scenario"],
        settings["workload"],
        f"acks={settings['acks']}",
        f"min.isr={settings['min_isr']}",
        *format_settings(others),
        f"seed={settings['seed']}",
    )
    repetition = f" (repetition {settings[AGAIN]} of {REPEATS})" if AGAIN in settings else ""
    return " ".join(filter(None, parts)) + repetition


def format_settings(settings: Mapping[str, Any]) -> list[str]:
    """Return settings as `name=value`, those without a value as `name=none`."""
    return [f"{name}={flag_text(value) or 'none'}" for name, value in settings.items()]


def flag_text(value: Any) -> str:  # noqa: ANN401 (any flag's)
    """Return a setting's value in flag syntax; "" for None. Stored runs are matched by it."""
    items = value if isinstance(value, list) else [] if value is None else [value]
    return ",".join(str(item).strip() for item in items)

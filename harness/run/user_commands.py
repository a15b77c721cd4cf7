"""The user's commands in a scenario."""

from harness.core.scenario import Scenario
from harness.core.schedule import scheduled_faults

_OF_WORKLOAD = ("app", "app_feed", "app_dump", "app_setup", "app_registry")
_OF_FAULT = ("breaks", "heals", "sees")


def commands_of(scenario: Scenario) -> list[tuple[str, str]]:
    """Return each command that a run would execute, after the flag that sets it."""
    faults = scheduled_faults(scenario.schedule)
    places: list[tuple[str, object, str]] = [
        *((f"--{name.replace('_', '-')}", scenario.workload, name) for name in _OF_WORKLOAD),
        *(("--faults", fault, name) for fault in faults for name in _OF_FAULT),
        ("--client-cmd", scenario.client, "command"),
    ]
    values = ((flag, getattr(owner, name, None)) for flag, owner, name in places)
    return [(flag, value) for flag, value in values if value and isinstance(value, str)]

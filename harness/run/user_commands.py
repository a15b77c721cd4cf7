"""The user's commands in a scenario."""

from harness.core.scenario import Scenario
from harness.core.schedule import scheduled_faults

_OF_WORKLOAD = ("app", "app_feed", "app_dump", "app_setup", "app_registry")
_HEADERS = {"--app-header": "app_header", "--app-topic-header": "app_topic_header"}
_OF_FAULT = ("breaks", "heals", "sees")


def commands_of(scenario: Scenario) -> list[tuple[str, str]]:
    """Return each command that a run would execute, and each header, after its flag."""
    faults = scheduled_faults(scenario.schedule)
    places: list[tuple[str, object, str]] = [
        *((f"--{name.replace('_', '-')}", scenario.workload, name) for name in _OF_WORKLOAD),
        *(("--faults", fault, name) for fault in faults for name in _OF_FAULT),
        ("--client-cmd", scenario.client, "command"),
    ]
    values = [(flag, getattr(owner, name, None)) for flag, owner, name in places]
    values += [("--stages", each.command) for each in getattr(scenario.workload, "pipeline", ())]
    for flag, name in _HEADERS.items():
        values += [(flag, "=".join(header)) for header in getattr(scenario.workload, name, ())]
    return [(flag, value) for flag, value in values if value and isinstance(value, str)]

"""Chooses the cases of the checklist that a run with a user's application tries."""

from collections.abc import Sequence

from faults.scheduling.checklist import CHECKLIST
from faults.scheduling.dependency_cases import DEPENDENCY_CASES, ENDPOINT_CASES
from harness.configuration.yaml_file import nearest
from harness.core.errors import UsageError
from harness.core.scenario import Step

CHECKLIST_S = 1800.0
"""The default duration. It only limits the checklist, which ends with its last case."""


def case_step(name: str) -> Step:
    """Return the step of a case, or raise UsageError."""
    if name not in CHECKLIST:
        raise UsageError(
            f"There is no case {name!r}.{nearest(name, CHECKLIST)} `kafka-chaos list cases` names "
            "them."
        )
    return CHECKLIST[name]


def chosen_steps(
    given: str | Sequence[str],
    *,
    instances: int,
    has_services: bool = False,
    has_endpoint: bool = False,
) -> tuple[Step, ...]:
    """Return the steps for `--app-cases`, in the order of the checklist."""
    # A program that runs once may have a fixed port.
    excluded = ["instance-joins", "instance-leaves"] if instances == 1 else []
    excluded += [] if has_services else DEPENDENCY_CASES
    excluded += [] if has_endpoint else ENDPOINT_CASES
    every = [step for name, step in CHECKLIST.items() if name not in excluded]
    sets = {"all": every, "default": [s for s in every if s.case and not s.case.is_on_request]}
    words = given.split(",") if isinstance(given, str) else given
    names = [word.strip().replace("_", "-") for word in words or [""]]
    chosen = [step for name in names for step in sets.get(name) or [case_step(name)]]
    return tuple(step for step in CHECKLIST.values() if step in chosen)

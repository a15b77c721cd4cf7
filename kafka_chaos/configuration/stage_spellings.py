"""Gives the settings of each stage the spellings that the same settings of a program accept."""

from collections.abc import Mapping
from typing import get_args

from harness.core.app.stages import Guarantee, settings_by_stage
from harness.parsers.command_words import joined_command
from harness.parsers.spellings import matching_choice


def spelled_stages(given: object) -> dict[str, dict[object, object]]:
    """Return a mapping of stages, or its JSON, in the usual spelling. Raises UsageError."""
    return {name: _spelled(name, own) for name, own in settings_by_stage(given).items()}


def _spelled(stage: str, given: Mapping[object, object]) -> dict[object, object]:
    own = dict(given)
    for key in ("command", "service"):
        if isinstance(words := own.get(key), list | tuple) and len(words) == 1:
            own[key] = words[0]
    if isinstance(words := own.get("command"), list | tuple):
        own["command"] = joined_command(words, what=f"the command of the stage {stage}")
    if isinstance(guarantee := own.get("guarantee"), str):
        own["guarantee"] = matching_choice(guarantee, get_args(Guarantee))
    return own

"""settings.jsonl: the topic settings that were changed during the run."""

from collections.abc import Mapping
from dataclasses import dataclass

from harness.journals.files import LinesFile


@dataclass(frozen=True, slots=True, kw_only=True)
class SettingsChange:
    """A change, written before it is requested."""

    time_ns: int
    topic: str
    settings: Mapping[str, str | int]


TOPIC_SETTINGS = LinesFile("settings.jsonl", "a change of settings", (SettingsChange,))

"""A user's configuration of MirrorMaker, whatever the format of its file."""

from collections.abc import Mapping
from dataclasses import dataclass, field

LOGINS = "left out, because the run's clusters have no logins or TLS"
ADDRESSES = "replaced by the run's own addresses"


@dataclass(frozen=True, slots=True, kw_only=True)
class MirrorFile:
    """Another format is translated into a file for connect-mirror-maker.sh with one flow.

    Attributes:
        labels: by key of `properties`, its name in the user's file; empty if that lacks it.
        notes: by the name of a part that was not translated, what the run does about it.
        remarks: sentences about what the file does not say.
        other_flows: those that were not translated.
        worker_place, connector_place: what precedes the name of such a setting in the user's file.
        restarts_tasks: an operator restarts a failed task.
    """

    properties: Mapping[str, str]
    labels: Mapping[str, str] = field(default_factory=dict)
    notes: Mapping[str, str] = field(default_factory=dict)
    remarks: tuple[str, ...] = ()
    other_flows: tuple[str, ...] = ()
    worker_place: str = "{target}."
    connector_place: str = "{source}->{target}."
    restarts_tasks: bool = False

    def label(self, key: str) -> str:
        return self.labels.get(key, key)


class UnusableFile(ValueError):
    """Its message follows the file's name, and shows only the values of harmless keys."""

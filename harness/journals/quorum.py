"""cluster/quorum.json: the KRaft voters' high watermarks, read before their logs were copied."""

from dataclasses import dataclass

from harness.journals.files import JsonFile


@dataclass(frozen=True, slots=True, kw_only=True)
class VoterState:
    """One voter at the end of a run.

    Attributes:
        high_watermark: of its metadata log; 0 if it knows none yet. None if its JVM is not running,
            or if the query failed, which `why` then explains.
    """

    node: int
    service: str
    high_watermark: int | None = None
    why: str | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Quorum:
    voters: tuple[VoterState, ...]


QUORUM = JsonFile("cluster/quorum.json", "does not describe the metadata quorum", Quorum)

"""How the members of a consumer group keep their partitions."""

from dataclasses import dataclass

SESSIONS = 2
"""After a fault, a session can expire, and the member needs another to find that out."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Membership:
    """The members' timeouts, and whether they are static, mix both protocols, or are frozen."""

    session_s: float
    heartbeat_s: float
    static: bool = False
    mixed: bool = False
    freezes: bool = False

    @property
    def absence_s(self) -> float:
        """The time for which a static member may be away and certainly keep its session.

        Its last heartbeat may be one interval old, and a second late.
        """
        return self.session_s - self.heartbeat_s - 1

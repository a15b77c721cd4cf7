"""The limits of a share group (KIP-932), and the events that its members record."""

from dataclasses import dataclass
from typing import Literal

AcknowledgeType = Literal["accept", "release", "reject"]

FETCHED = "share-fetch"
"""A poll returned records. `detail` is the earliest time at which they were requested, in ns."""
ACQUIRED = "acquired"
"""One record of that poll. `detail` is its delivery count."""
ACKNOWLEDGE = "acknowledge"
"""The member is about to acknowledge one record. `detail` is the `AcknowledgeType`."""
ACKNOWLEDGED = "acknowledged"
"""The result of a poll's acknowledgements for one partition. `detail` is CONFIRMED or an error."""
CONFIRMED = "ok"


@dataclass(frozen=True, slots=True, kw_only=True)
class ShareLimits:
    """The acquisition lock duration, delivery count limit and session timeout of a share group."""

    lock_s: float
    delivery_limit: int
    session_s: float

    @property
    def stuck_after_s(self) -> float:
        """The time without a delivery after which no outstanding record will be delivered.

        A dead member's partitions are reassigned after its session, and its records become
        available after their lock. 30 s more cover three of the client's request timeouts.
        """
        return self.session_s + self.lock_s + 30.0

"""Whether a campaign reached its end."""

from enum import StrEnum


class CampaignState(StrEnum):
    """The state of a campaign when its summary was written. Only an ENDED campaign can pass."""

    RUNNING = "running"
    """More results are expected. A campaign that was killed stays in this state."""
    STOPPED = "stopped"
    """A signal or an error ended it early."""
    ENDED = "ended"
    """It completed its runs, used its budget, or found what it was looking for."""

    @property
    def notes(self) -> list[str]:
        """The sentence that a summary shows for this state; none for ENDED."""
        return {
            CampaignState.RUNNING: ["The campaign is still running, or was killed."],
            CampaignState.STOPPED: ["The campaign was stopped early: --resume continues it."],
        }.get(self, [])

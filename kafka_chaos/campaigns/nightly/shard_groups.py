"""Treat the shards of one nightly campaign as a single campaign."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace

from kafka_chaos.campaigns.nightly.run_log import NightRun
from kafka_chaos.campaigns.shared.campaign_state import CampaignState
from kafka_chaos.campaigns.shared.shard import Shard


@dataclass(slots=True)
class ShardGroup:
    """The folders of one campaign by shard index. `name` is the first one's without its suffix."""

    name: str
    count: int
    folders: dict[int, str] = field(default_factory=dict)

    @property
    def missing(self) -> tuple[int, ...]:
        return tuple(index for index in range(1, self.count + 1) if index not in self.folders)


def shard_groups(folders: Iterable[str]) -> list[ShardGroup]:
    """Group campaign folders by kind, seed and number of shards, oldest first.

    A seed may be used every night, so a shard that its group already has starts the next group.
    """
    groups: list[ShardGroup] = []
    latest: dict[tuple[str, int], ShardGroup] = {}
    for folder in sorted(set(folders)):
        name, shard = Shard.of_folder(folder)
        key = name.partition("-")[2], shard.count
        if key not in latest or shard.index in latest[key].folders:
            latest[key] = ShardGroup(name, shard.count)
            groups.append(latest[key])
        latest[key].folders[shard.index] = folder
    return groups


def join_shards(runs: Sequence[NightRun], *, only_complete: bool = False) -> list[NightRun]:
    """Give the runs of a campaign's shards one name, and the state of a shard that did not end.

    With `only_complete`, the shards of a campaign that lacks one stay separate campaigns.
    """
    states = {run.night: run.night_state for run in runs}
    joined = {
        folder: (group, _state_of(states[each] for each in group.folders.values()))
        for group in shard_groups(states)
        if group.count > 1 and not (only_complete and group.missing)
        for folder in group.folders.values()
    }

    def in_group(run: NightRun) -> NightRun:
        group, state = joined[run.night]
        return replace(
            run, night=group.name, night_state=state, folder=run.night, missing_shards=group.missing
        )

    return [in_group(run) if run.night in joined else run for run in runs]


def missing_shard_notes(missing: Sequence[int]) -> list[str]:
    """Return the sentence that a summary shows if shards are missing."""
    if not missing:
        return []
    return [f"No results from shard {', '.join(map(str, missing))}: merge every shard's store."]


def _state_of(states: Iterable[CampaignState]) -> CampaignState:
    return next((s for s in states if s is not CampaignState.ENDED), CampaignState.ENDED)

"""The counters with which a client shows the harness that it makes progress."""

from dataclasses import dataclass, field


@dataclass(slots=True, kw_only=True)
class ClientWork:
    """The key `work` of a progress line. JSON needs text as keys, so partitions are text there.

    Attributes:
        limit_s: how long the client may make no progress on a healthy cluster. With 0, as in a
            custom client, it is not watched.
        pause_s: how long it stops polling on purpose.
        group: the group that assigns its partitions, if any.
        owned: the partitions that it believes to be assigned; None for a share consumer.
        commits: its acknowledged commits; None if it reports none.
        acked: by partition, the successful sends.
        failed: by partition, the sends that ended with an error.
        committed_offsets: by partition, the offset of its last committed transactional record.
        oldest_send: the oldest value that is in flight.
    """

    limit_s: float = 0.0
    pause_s: float = 0.0
    group: str = ""
    owned: list[int] | None = field(default_factory=list)
    commits: int | None = None
    acked: dict[str, int] = field(default_factory=dict)
    failed: dict[str, int] = field(default_factory=dict)
    committed_offsets: dict[str, int] = field(default_factory=dict)
    oldest_send: int | None = None

    def own(self, partitions: list[int], *, is_owned: bool = True) -> None:
        before = set(self.owned or ())
        self.owned = sorted(before.union(partitions) if is_owned else before - set(partitions))

    def count_sends(self, partition: int, count: int = 1, *, is_acked: bool) -> None:
        counts = self.acked if is_acked else self.failed
        counts[str(partition)] = counts.get(str(partition), 0) + count

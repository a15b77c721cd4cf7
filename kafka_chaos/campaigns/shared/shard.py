"""One of several machines that divide a campaign among themselves."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from random import Random
from typing import TypeVar

from harness.core.errors import UsageError

SEED_RANGE = 1_000_000
"""The upper bound for run seeds, which keeps them short enough to type."""
_MAX_SHARDS = 1000
_FOLDER = re.compile(r"(?P<campaign>.+)-shard-(?P<index>\d+)-of-(?P<count>\d+)")

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Shard:
    """Shard `index` of `count`, counted from 1. The default is the whole campaign."""

    index: int = 1
    count: int = 1

    @classmethod
    def parse(cls, text: str | None) -> "Shard":
        """Parse `--shard I/N`, or raise UsageError."""
        if text is None:
            return cls()
        match = re.fullmatch(r"\s*([0-9]{1,9})\s*/\s*([0-9]{1,9})\s*", text)
        if not match or not 1 <= int(match[1]) <= int(match[2]) <= _MAX_SHARDS:
            raise UsageError(
                f"--shard must be I/N, with I from 1 to N and N at most {_MAX_SHARDS:,}, such as "
                f"2/4, not {text!r}."
            )
        return cls(int(match[1]), int(match[2]))

    @classmethod
    def of_folder(cls, name: str) -> tuple[str, "Shard"]:
        """Split the name of a campaign's folder into the part before `suffix`, and the shard."""
        match = _FOLDER.fullmatch(name)
        if match is None:
            return name, cls()
        return match["campaign"], cls(int(match["index"]), int(match["count"]))

    @property
    def setting(self) -> str | None:
        """The value in a campaign's stored settings."""
        return f"{self.index}/{self.count}" if self.count > 1 else None

    @property
    def suffix(self) -> str:
        """The end of the name of the campaign's folder."""
        return f"-shard-{self.index}-of-{self.count}" if self.count > 1 else ""

    def next_seed(self, random: Random) -> int:
        """Return a run's seed. No other shard uses it, whatever the seed of its campaign."""
        seed = random.randrange(SEED_RANGE)
        return seed - seed % self.count + self.index - 1

    def part_of(self, items: Sequence[T]) -> Sequence[T]:
        """Return this shard's consecutive items. If there are too few, shards share an item."""
        begin, end = (len(items) * n // self.count for n in (self.index - 1, self.index))
        return items[begin : max(end, begin + 1)]


WHOLE = Shard()

"""Keeps a resumed search from running commands that are only in its folder."""

from collections.abc import Iterable
from pathlib import Path

from harness.core.errors import UsageError
from harness.core.settings.record import RunSettings
from kafka_chaos.configuration.consent import needing_consent


def reject_planted(folder: Path, stored: Iterable[RunSettings], given: RunSettings) -> None:
    lines = {line for each in stored for line in needing_consent(each)}
    if added := sorted(lines - {*needing_consent(given)}):
        raise UsageError(
            f"Cannot resume {folder}: its runs have {', '.join(added)}, which you did not give. "
            "Run without --resume."
        )

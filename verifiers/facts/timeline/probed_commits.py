"""The acknowledged commits of `age_coordinators` that a later read did not return."""

from collections.abc import Iterable, Iterator
from typing import Any

from harness.journals.commits import ProbedCommit


def probes_behind(commits: Iterable[ProbedCommit]) -> Iterator[dict[str, Any]]:
    """Yield the rows of the frame `probes_behind`, one for each lost commit."""
    latest: dict[tuple[str, int], ProbedCommit] = {}
    unanswered: set[tuple[str, int, int]] = set()
    for commit in commits:
        if commit.error_code is None:
            # The coordinator may still handle it after a later commit.
            unanswered.add((commit.group, commit.partition, commit.offset))
        elif commit.error_code == 0:
            latest[commit.group, commit.partition] = commit
        for name, offset in (commit.fetched or {}).items():
            place = commit.group, int(name)
            due = latest.get(place)
            if due is None or offset >= due.offset or (*place, offset) in unanswered:
                continue
            del latest[place]
            yield {
                "topic": due.topic,
                "partition": due.partition,
                "group": due.group,
                "offset": due.offset,
                "committed_ns": due.time_ns,
                "asked_ns": commit.time_ns,
                "time_ns": commit.fetched_ns,
                "fetched": None if offset < 0 else offset,
            }

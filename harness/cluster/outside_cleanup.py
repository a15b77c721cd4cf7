"""Removes what ended runs have left on the cluster of --bootstrap, as their records show it."""

import re
from collections.abc import Collection, Mapping

from harness.cluster import own_names
from harness.cluster.outside_cluster import log_in_to
from harness.cluster.protocol.admin import Admin
from harness.cluster.protocol.run_records import (
    RENEW_S,
    Groups,
    RunRecord,
    prefix_of,
    read_records,
)
from harness.core.deployment.spec import NAME_PREFIX
from harness.core.errors import ClusterBroken
from harness.core.support.progress import Say
from harness.core.wait import occurs
from harness.host.owner import is_foreign, is_running
from harness.security.access import Access

_LOGIN_S = 10.0
_SILENCE_S = 12 * RENEW_S
"""A run elsewhere has ended if it does not renew its record for this long."""
_POLL_S = 1.0
_MEMBERS_EXPIRE_S = 60.0
_SHOWN = 10
_OF_PROGRAM = re.compile(rf"{NAME_PREFIX}[0-9a-f]{{8}}-")


def clean(access: Access, say: Say) -> int:
    """Return the number of ended runs whose topics and groups were removed.

    Raises ClusterBroken if the records cannot be read, or something cannot be deleted.
    """
    groups = Groups(list(log_in_to(access, timeout_s=_LOGIN_S).values()), access.security())
    ended_ids = _ended_runs(groups)
    records, admin = _records(groups), Admin(access)
    if (listed := admin.all_topic_names()) is None:
        raise ClusterBroken("No broker lists the cluster's topics.")
    live = [record for record in records.values() if record.run_id not in ended_ids]
    in_use = {topic for record in live for topic in _topics_of(record, listed, admin)}
    for record in live:
        say(f"The run {record.run_id} is still going, so its topics and groups stay.")
    ended, removed = [record for record in records.values() if record not in live], set[str]()
    for record in ended:
        topics = sorted(_topics_of(record, listed, admin) - in_use - removed)
        _remove(record, topics, access, groups)
        removed.update(topics)
        say(f"Removed the groups and topics of the ended run {record.run_id}: {_names(topics)}.")
    if others := sorted(name for name in listed - in_use - removed if name.startswith(NAME_PREFIX)):
        say(f"No run has a record of these topics, so they stay: {_names(others)}.")
    return len(ended)


def _records(groups: Groups) -> Mapping[str, RunRecord]:
    try:
        return read_records(groups)
    except OSError as error:
        raise ClusterBroken(
            f"The groups {NAME_PREFIX}run-… cannot be read, so no run is known to have ended: "
            f"{error}"
        ) from error


def _ended_runs(groups: Groups) -> set[str]:
    """This machine knows its own processes. Any other run must be watched for a while."""
    records = _records(groups).values()
    ended = {r.run_id for r in records if not (is_foreign(r.owner) or is_running(r.owner))}
    silent = {r.run_id: r.renewals for r in records if is_foreign(r.owner)}

    def are_all_alive() -> bool:
        for run_id, record in _records(groups).items() if silent else ():
            if silent.get(run_id, record.renewals) != record.renewals:
                del silent[run_id]
        return not silent

    what = "a sign of life from runs on other machines"
    occurs(are_all_alive, timeout_s=_SILENCE_S, interval_s=_POLL_S, what=what)
    return ended | silent.keys()


def _topics_of(record: RunRecord, listed: Collection[str], admin: Admin) -> set[str]:
    """A topic with another id has been created again by someone else."""
    prefixed = {name for name in listed if name.startswith(prefix_of(record.run_id))}
    return prefixed | {
        name
        for name, topic_id in record.topics.items()
        if name in listed
        and not _OF_PROGRAM.match(name)
        and (topic_id is None or topic_id == admin.awaited_topic_id(name))
    }


def _remove(record: RunRecord, topics: list[str], access: Access, groups: Groups) -> None:
    prefix = prefix_of(record.run_id)
    if any(name.startswith(prefix) for name in record.topics):
        own_names.remove_own(access, prefix, among=topics)
        return
    if topics:
        Admin(access, scope=lambda: topics).delete_topics(topics)
    own_names.remove_groups_of(groups, record.run_id, topics, patience_s=_MEMBERS_EXPIRE_S)


def _names(topics: list[str]) -> str:
    more = f" and {len(topics) - _SHOWN:,} more" if topics[_SHOWN:] else ""
    return ", ".join(topics[:_SHOWN]) + more or "no topic was left"

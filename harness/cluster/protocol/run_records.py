"""The record that a run keeps on a cluster that it did not create, for `clean --bootstrap`.

It is a consumer group without members, which has an offset for each topic that the run has
created. Kafka deletes that offset with the topic. The offset rises for as long as the run lives,
and its metadata names the run's process and the topic's id. A group needs no further right or
partition, and outlives the machine of the run.
"""

import json
import logging
import re
import secrets
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass

from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.cluster.protocol.coordinator_socket import GROUP, coordinator_socket
from harness.core.cluster import Address
from harness.core.deployment.spec import NAME_PREFIX
from harness.core.support.input_limits import decode_json
from harness.core.wait import pause
from harness.gateway.codec import Message
from harness.host.owner import owner

log = logging.getLogger(__name__)

RENEW_S = 5.0
_RETRY_S = 0.5
"""The first request for a coordinator fails while Kafka creates its topic."""
_TIMEOUT_S = 5.0
_GROUP = re.compile(rf"{NAME_PREFIX}run-([0-9a-f]{{8}})")
_DELETE_GROUPS = 42
_GROUP_ID_NOT_FOUND = 69


def new_id() -> str:
    return secrets.token_hex(4)


def prefix_of(run_id: str) -> str:
    """Return the prefix of a program's topics and groups."""
    return f"{NAME_PREFIX}{run_id}-"


def group_of(run_id: str) -> str:
    return f"{NAME_PREFIX}run-{run_id}"


@dataclass(frozen=True, slots=True, kw_only=True)
class RunRecord:
    """`topics` has each topic's id, if Kafka gave one. `renewals` rises while the run lives."""

    run_id: str
    owner: str
    renewals: int
    topics: Mapping[str, str | None]


@dataclass(frozen=True, slots=True)
class Groups:
    """Requests about consumer groups. A failure raises OSError, except in `can_be_deleted`."""

    addresses: Sequence[Address]
    security: Mapping[str, str]

    def names(self) -> set[str]:
        listed: list[Message] = []
        for address in self.addresses:
            with closing(BrokerSocket(address, self.security, timeout_s=_TIMEOUT_S)) as broker:
                listed += _accepted(broker.send("ListGroups", 0))["Groups"]
        return {each["GroupId"] for each in listed}

    def offsets(self, group: str) -> dict[str, list[Message]]:
        """Return the committed partitions by topic, as OffsetFetch has them."""
        with self._coordinator(group) as broker:
            response = _accepted(broker.send("OffsetFetch", 2, GroupId=group, Topics=None))
        return {topic["Name"]: topic["Partitions"] for topic in response["Topics"]}

    def commit(self, group: str, offset: int, metadata_by_topic: Mapping[str, str]) -> None:
        topics = [
            {"Name": name, "Partitions": [{"CommittedOffset": offset, "CommittedMetadata": text}]}
            for name, text in metadata_by_topic.items()
        ]
        with self._coordinator(group) as broker:
            response = broker.send("OffsetCommit", 2, GroupId=group, Topics=topics)
        for topic in response["Topics"]:
            _accepted(topic["Partitions"][0])

    def can_be_deleted(self) -> bool:
        """Return False for a service without DeleteGroups, whose groups can only expire."""
        for address in self.addresses:
            with (
                suppress(OSError),
                closing(BrokerSocket(address, self.security, timeout_s=_TIMEOUT_S)) as broker,
            ):
                offered = broker.send("ApiVersions", 0)["ApiKeys"]
                return any(api["ApiKey"] == _DELETE_GROUPS for api in offered)
        return True

    def delete(self, group: str) -> bool:
        """Return whether the group is gone. One with members stays."""
        with self._coordinator(group) as broker:
            results = broker.send("DeleteGroups", 0, GroupsNames=[group])["Results"]
        return all(each["ErrorCode"] in (0, _GROUP_ID_NOT_FOUND) for each in results)

    @contextmanager
    def _coordinator(self, group: str) -> Iterator[BrokerSocket]:
        broker = coordinator_socket(
            group, GROUP, addresses=self.addresses, security=self.security, timeout_s=_TIMEOUT_S
        )
        with closing(broker):
            yield broker


def _accepted(response: Message) -> Message:
    if code := response.get("ErrorCode"):
        raise ConnectionRefusedError(f"A request about a group failed with error code {code}.")
    return response


class RecordKeeper:
    """Keeps a run's record in a thread. A run whose commits are refused goes on without one."""

    def __init__(self, groups: Groups, run_id: str) -> None:
        self._groups, self._group = groups, group_of(run_id)
        self._metadata: dict[str, str] = {}
        self._renewals, self._lock, self._ended = 0, threading.Lock(), threading.Event()
        self._thread = threading.Thread(target=self._keep, name="run record", daemon=True)

    def add(self, topic: str, topic_id: str | None) -> None:
        """Record a topic, under its real name, that the run has just created."""
        self._metadata[topic] = json.dumps({"owner": owner(), "topic_id": topic_id})
        self._renew()
        if self._thread.ident is None:
            self._thread.start()

    def forget(self, topic: str) -> None:
        self._metadata.pop(topic, None)

    def end(self) -> None:
        """Stop renewing. No commit follows, so the group can be deleted."""
        with self._lock:
            self._ended.set()

    def _keep(self) -> None:
        interval_s = _RETRY_S
        while not pause(interval_s, self._ended):
            interval_s = RENEW_S if self._renew() else min(2 * interval_s, RENEW_S)

    def _renew(self) -> bool:
        with self._lock:
            self._renewals += 1
            try:
                if self._metadata and not self._ended.is_set():
                    self._groups.commit(self._group, self._renewals, dict(self._metadata))
            except OSError as error:
                log.debug("The run's record was not renewed: %s", error)
                return False
        return True


def read_records(groups: Groups) -> dict[str, RunRecord]:
    """Return the records by run id, without groups that only have such a name. Raises OSError."""
    records = {}
    for match in filter(None, map(_GROUP.fullmatch, sorted(groups.names()))):
        offsets = {topic: each[0] for topic, each in groups.offsets(match[0]).items() if each}
        with suppress(ValueError, TypeError, LookupError):
            notes = {topic: decode_json(each["Metadata"]) for topic, each in offsets.items()}
            (process,) = {str(note["owner"]) for note in notes.values()}
            records[match[1]] = RunRecord(
                run_id=match[1],
                owner=process,
                renewals=max(each["CommittedOffset"] for each in offsets.values()),
                topics={topic: note["topic_id"] for topic, note in notes.items()},
            )
    return records

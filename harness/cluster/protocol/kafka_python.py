"""The admin requests that confluent-kafka lacks, sent with kafka-python."""

import logging
import uuid
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

from harness.cluster.protocol.kafka_python_classes import AbstractTokenProvider
from harness.core.app.traffic import Membership
from harness.core.changes import FeatureLevels, Reading, Voter
from harness.core.errors import ClusterBroken, UsageError
from harness.core.kafka.uuids import uuid_text
from harness.core.view import Partition
from harness.security import oauth
from harness.security.access import Access
from harness.security.tls import verifying_context

_TIMEOUT_MS = 5_000
_REJECTIONS = frozenset(
    {
        "ClusterAuthorizationFailedError",
        "IncompatibleBrokerVersion",
        "InvalidRequestError",
        "InvalidUpdateVersionError",
        "PolicyViolationError",
        "TopicAuthorizationFailedError",
        "UnsupportedVersionError",
    }
)
"""Errors that a retry cannot change. With ZooKeeper, an assignment is invalid only while one of
its brokers is down."""

# Dropped connections are expected here and not worth printing.
logging.getLogger("kafka").addHandler(logging.NullHandler())
logging.getLogger("kafka").propagate = False


def reassign(access: Access, targets: Mapping[Partition, Sequence[int] | None]) -> set[Partition]:
    """Start reassignments, or cancel them with None (KIP-455). Return those with none to cancel."""
    with _connected(access, "reassign partitions") as client:
        from kafka import TopicPartition
        from kafka.errors import NoReassignmentInProgressError

        def alter(requested: Mapping[Partition, Sequence[int] | None]) -> set[Partition]:
            errors = client.alter_partition_reassignments(
                {TopicPartition(*partition): replicas for partition, replicas in requested.items()}
            )
            for partition, error in errors.items():
                if error not in (None, NoReassignmentInProgressError):
                    raise error(f"{partition.topic}-{partition.partition}")
            return {(each.topic, each.partition) for each, error in errors.items() if error}

        if conflicts := conflicting(client.list_partition_reassignments(), targets):
            alter(dict.fromkeys(conflicts))
        return alter(targets)


def conflicting(
    in_progress: Mapping[Partition, Mapping[str, Sequence[int]]],
    targets: Mapping[Partition, Sequence[int] | None],
) -> list[Partition]:
    """Return the reassignments in progress that lead elsewhere, and must be cancelled first.

    KRaft accepts a new target for them, but may then never complete it (docs/results/findings.md).
    """
    return [
        partition
        for partition, replicas in targets.items()
        if replicas is not None and (listed := in_progress.get(partition))
        if set(listed["replicas"]) - set(listed["removing_replicas"]) != set(replicas)
    ]


def reassigning(access: Access) -> frozenset[Partition]:
    with _connected(access, "list reassignments") as client:
        return frozenset((p.topic, p.partition) for p in client.list_partition_reassignments())


def group_ids(access: Access) -> list[str]:
    """Return the ids of all groups. Unlike confluent-kafka, it lists those of every protocol."""
    with _connected(access, "list groups") as client:
        return [group["group_id"] for group in client.list_groups()]


def _description(client: Any, group: str) -> Any:  # noqa: ANN401 (kafka-python has no types)
    """Describe a group of any protocol. Only the members of consumer groups have an assignment.

    kafka-python decodes every member as a consumer, which can raise for a worker of Connect.
    """
    decode = type(client)._describe_groups_process_response

    def decode_consumers(response: Any) -> Any:  # noqa: ANN401 (likewise)
        for described in response.groups:
            if described.protocol_type != "consumer":
                for member in described.members:
                    member.member_metadata = member.member_assignment = b""
        return decode(client, response)

    client._describe_groups_process_response = decode_consumers
    return client.describe_groups([group])[group]


def group_members(access: Access, group: str) -> dict[str, bool]:
    """Return whether each member of a classic group is static, by id. Joining members count."""
    with _connected(access, "describe a group") as client:
        described = _description(client, group)
    if described["error"]:
        raise ClusterBroken(f"Could not describe the group {group}: {described['error']}")
    return {each["member_id"]: bool(each.get("group_instance_id")) for each in described["members"]}


def classic_membership(access: Access, group: str) -> Membership | None:
    """Return the members of a group; None unless it has the classic protocol."""
    with _connected(access, "describe a group") as client:
        described = _description(client, group)
    if "GroupIdNotFound" in (described["error"] or "") or described["group_state"] == "Dead":
        return None
    if described["error"]:
        raise ClusterBroken(f"Could not describe the group {group}: {described['error']}")

    def partitions(assignment: object) -> frozenset[Partition]:
        topics = assignment["assigned_partitions"] if isinstance(assignment, dict) else ()
        return frozenset((each["topic"], n) for each in topics for n in each["partitions"])

    return Membership(
        members={m["member_id"]: partitions(m["member_assignment"]) for m in described["members"]},
        is_stable=described["group_state"] in ("Stable", "Empty"),
    )


def remove_members(access: Access, group: str, member_ids: Sequence[str]) -> tuple[str, ...]:
    """Send LeaveGroup for dynamic members, and return those that were still in the group."""
    with _connected(access, "remove group members") as client:
        from kafka.admin import MemberToRemove
        from kafka.errors import NoError

        members = [MemberToRemove(member_id=each) for each in member_ids]
        errors = client.remove_group_members(group, members)
        return tuple(member for member, error in errors.items() if error is NoError)


def delete_groups(access: Access, prefix: str | tuple[str, ...] = "") -> list[str]:
    """Try to delete the groups with a prefix, after removing their classic members; list them."""
    with _connected(access, "delete the groups") as client:
        from kafka.admin import MemberToRemove

        listed = (group["group_id"] for group in client.list_groups())
        groups = [group for group in listed if group.startswith(prefix)]
        for group in groups:
            members = [
                MemberToRemove(
                    member_id=each["member_id"], group_instance_id=each.get("group_instance_id")
                )
                for each in _description(client, group)["members"]
            ]
            if members:
                client.remove_group_members(group, members)
            client.delete_groups([group])
        return groups


def open_transactions(access: Access) -> list[str]:
    """Return the transactional ids whose transaction is not complete (KIP-664)."""
    states = ["Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence"]
    with _connected(access, "list transactions") as client:
        by_broker = client.list_transactions(state_filters=states)
        return [each.transactional_id for own in by_broker.values() for each in own]


def features(access: Access) -> dict[str, FeatureLevels]:
    with _connected(access, "describe features") as client:
        described = client.describe_features()
    return {
        name: FeatureLevels(
            finalized=levels.get("finalized", (0, 0))[1],
            max_supported=levels.get("supported", (0, 0))[1],
        )
        for name, levels in described.items()
    }


def update_features(access: Access, levels: Mapping[str, int]) -> None:
    with _connected(access, "update features") as client:
        results = client.update_features(dict(levels), timeout_ms=_TIMEOUT_MS)
    if failures := [f"{name}: {result}" for name, result in results.items() if result != "OK"]:
        raise UsageError(f"Kafka rejected the request to update features: {'; '.join(failures)}")


def move_replicas(access: Access, broker: int, directories: Mapping[Partition, str]) -> None:
    """Start to move a broker's replicas to other log directories (KIP-113)."""
    with _connected(access, "move replicas between log directories") as client:
        from kafka.errors import NoError

        moves = {(*partition, broker): path for partition, path in directories.items()}
        for replica, error in client.alter_replica_log_dirs(moves).items():
            if error is not NoError:
                raise error(f"{replica.topic}-{replica.partition}")


def replica_directories(access: Access, broker: int) -> dict[Partition, Reading]:
    """Return the log directory of each replica of a broker, and whether it is being moved."""
    with _connected(access, "describe log directories") as client:
        (described,) = client.describe_log_dirs(brokers=[broker])
    logs = [
        ((topic["name"], each["partition_index"]), directory["log_dir"], each["is_future_key"])
        for directory in described["log_dirs"]
        for topic in directory["topics"]
        for each in topic["partitions"]
    ]
    moving = {partition for partition, _, is_future in logs if is_future}
    return {
        partition: Reading(value=path, is_pending=partition in moving)
        for partition, path, is_future in logs
        if not is_future
    }


def voters(access: Access) -> list[Voter]:
    """Return the voters of a dynamic quorum as its leader has them, even if not yet committed."""
    with _connected(access, "describe the quorum") as client:
        described = client.describe_metadata_quorum()
    (quorum,) = described["topics"][0]["partitions"]
    if quorum["error"]:
        raise ClusterBroken(f"Kafka failed to describe the quorum: {quorum['error']}")
    addresses = {
        node["node_id"]: f"{listener['host']}:{listener['port']}"
        for node in described["nodes"]
        for listener in node["listeners"][:1]
    }
    return [
        Voter(
            node_id=each["replica_id"],
            directory_id=uuid_text(uuid.UUID(str(each["replica_directory_id"]))),
            address=addresses.get(each["replica_id"], ""),
        )
        for each in quorum["current_voters"]
    ]


@contextmanager
def _connected(access: Access, action: str) -> Iterator[Any]:
    """Yield a new client, so that no connection or controller predates a fault."""
    # `kafka_python_classes` has loaded the package, with its warnings suppressed.
    from kafka import KafkaAdminClient
    from kafka.errors import KafkaError

    # A constructor that fails to connect leaves its I/O thread running.
    client = KafkaAdminClient.__new__(KafkaAdminClient)
    try:
        client.__init__(**client_config(access))
        yield client
    except (KafkaError, OSError, RuntimeError) as error:
        if type(error).__name__ in _REJECTIONS:
            raise UsageError(f"Kafka rejected the request to {action}: {error}") from error
        raise ClusterBroken(f"Kafka failed to {action}: {error}") from error
    finally:
        if hasattr(client, "_net"):
            client._closed = False
            client.close()


def client_config(access: Access) -> dict[str, Any]:
    """Return kafka-python's settings for a cluster, including its security settings."""
    security = access.security()
    protocol = security.get("security.protocol", "PLAINTEXT")
    config: dict[str, Any] = {
        "bootstrap_servers": access.bootstrap,
        # Request faults spare this client id.
        "client_id": "kafka-chaos",
        "request_timeout_ms": _TIMEOUT_MS,
        "bootstrap_timeout_ms": _TIMEOUT_MS,
        "security_protocol": protocol,
    }
    if security.get("sasl.mechanism") == oauth.MECHANISM:
        config |= {"sasl_mechanism": oauth.MECHANISM, "sasl_oauth_token_provider": _Token(security)}
    elif protocol.startswith("SASL"):
        config |= {
            "sasl_mechanism": security["sasl.mechanism"],
            "sasl_plain_username": security["sasl.username"],
            "sasl_plain_password": security["sasl.password"],
        }
    if protocol.endswith("SSL"):
        config["ssl_context"] = verifying_context(security)
    return config


class _Token(AbstractTokenProvider):  # type: ignore[misc]  # kafka-python has no annotations
    """One token for a short-lived client, fetched at once so that a refusal reaches the caller."""

    def __init__(self, security: Mapping[str, str]) -> None:
        self._token, self._extensions = oauth.access_token(security), oauth.extensions_of(security)

    def token(self) -> str:
        return self._token

    def extensions(self) -> dict[str, str]:
        return self._extensions

"""Checks that a program's run can use the cluster of --bootstrap. It creates nothing there."""

import shlex
from collections.abc import Iterator, Sequence
from contextlib import closing
from uuid import uuid4

from harness.cluster.kubernetes.doctor import result_of
from harness.cluster.outside_cluster import log_in_to
from harness.cluster.protocol import hosted_topics
from harness.cluster.protocol.admin import Admin
from harness.cluster.protocol.admin_requests import error_code
from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.cluster.protocol.run_records import new_id, prefix_of
from harness.cluster.protocol.transaction_support import transaction_error
from harness.core.cluster import Address, TopicSpec
from harness.core.deployment.spec import NAME_PREFIX
from harness.core.errors import KafkaChaosError
from harness.host.java import find_java
from harness.provision.doctor import CheckResult
from harness.provision.message_definitions import definitions_file
from harness.security.access import Access

_TIMEOUT_S, _NO_RUN = 10.0, "no run can start"
_ON_TOPICS = {"Create": 5, "Delete": 6, "Read": 3, "Write": 4, "DescribeConfigs": 10}
"""The bit of each operation in Metadata (KIP-430). Read, Write and Delete imply Describe."""
_METADATA, _DELETE_GROUPS, _DESCRIBE_CLUSTER = 3, 42, 60
"""API keys. The last came with Kafka 2.8, which no longer needs IdempotentWrite (KIP-679)."""
_DENIED = (29, 30, 31, 53)
"""The authorization errors for a topic, a group, the cluster and a transactional id."""
_PREFIXED = f"{NAME_PREFIX} --resource-pattern-type prefixed"

_Grants = tuple[str, dict[str, bool]]
"""A resource, as kafka-acls.sh names it, and whether each operation on it is granted."""


def diagnose(access: Access, readable: Sequence[str]) -> Iterator[CheckResult]:
    """Yield a result for Java, the definitions, the login, a topic and each resource's ACLs."""
    brokers = list[Address]()

    def log_in() -> str:
        brokers.extend(log_in_to(access, timeout_s=_TIMEOUT_S).values())
        return f"{len(brokers)} broker{'s' * (len(brokers) != 1)} at {access.bootstrap}"

    yield result_of("Java", lambda: str(find_java().program), "no run can be verified")
    yield (found := result_of("message definitions", lambda: str(definitions_file()), _NO_RUN))
    yield result_of("login", log_in, _NO_RUN)
    if not (brokers and found.ok):
        return
    if topic := _try_topic(access, len(brokers)):
        yield topic
    try:
        with closing(BrokerSocket(brokers[0], access.security(), timeout_s=_TIMEOUT_S)) as broker:
            transaction_code = transaction_error(broker)
            if transaction_code is None:
                yield _note("transactions", "none, so a run needs --skip transactional-input")
            for grants in _grants(broker, readable, transaction_code, may_create=topic is not None):
                yield _acl_result(grants, access)
    except OSError as error:
        yield CheckResult(
            name="ACL",
            ok=False,
            detail=f"not checked on {brokers[0][0]}:{brokers[0][1]}: {error}",
            cost="a run may lack a right",
            remedy="as described above",
        )


def sample_topic(brokers: int) -> TopicSpec:
    """Return a topic like those of a program's run with the default settings."""
    copies = min(3, brokers)
    config = {
        "min.insync.replicas": str(max(1, copies - 1)),
        "unclean.leader.election.enable": "false",
        "cleanup.policy": "delete",
        "retention.ms": "-1",
        "retention.bytes": "-1",
    }
    name = f"{prefix_of(new_id())}doctor"
    return TopicSpec(
        name=name, partitions=6, replication_factor=copies, config=tuple(config.items())
    )


def _try_topic(access: Access, brokers: int) -> CheckResult | None:
    """Return None if the user lacks the right to create it."""
    topic, admin = sample_topic(brokers), Admin(access, scope=tuple)
    try:
        accepted = hosted_topics.add_accepted(admin, topic, validate_only=True)
        hosted_topics.remove_trial(admin, topic.name)
    except KafkaChaosError as error:
        if error_code(error) in _DENIED:
            return None
        remedy = "as described above"
        return CheckResult(name="topic", ok=False, detail=str(error), cost=_NO_RUN, remedy=remedy)
    settings = ", ".join(hosted_topics.left_out(topic, accepted))
    without = f", without {settings}" if settings else ""
    return _note("topic", f"one with {topic.partitions} partitions can be created{without}")


def _note(name: str, detail: str) -> CheckResult:
    return CheckResult(name=name, ok=True, detail=detail, cost="", remedy="")


def _acl_result(grants: _Grants, access: Access) -> CheckResult:
    resource, by_operation = grants
    if not by_operation:
        return _note("ACL", f"not checked, because the cluster reports no rights for {resource}")
    missing = [operation for operation, is_granted in by_operation.items() if not is_granted]
    user = shlex.quote(f"User:{access.security().get('sasl.username', 'NAME')}")
    operations = " ".join(f"--operation {operation}" for operation in missing)
    return CheckResult(
        name="ACL",
        ok=not missing,
        detail=f"{', '.join(missing or by_operation)} for {resource}",
        cost="a program's run fails when it needs that",
        remedy=f"kafka-acls.sh --bootstrap-server {access.bootstrap} --command-config "
        f"admin.properties --add --allow-principal {user} {resource} {operations}",
    )


def _grants(
    broker: BrokerSocket, readable: Sequence[str], transaction_code: int | None, *, may_create: bool
) -> Iterator[_Grants]:
    """The requests name nothing that exists, and a broker authorizes one before it notices that."""
    name = NAME_PREFIX + uuid4().hex
    newest = {api["ApiKey"]: api["MaxVersion"] for api in broker.send("ApiVersions", 0)["ApiKeys"]}

    def on_topic(topic: str, *operations: str) -> dict[str, bool]:
        """Return nothing if the rights are not reported, as by Redpanda for an absent topic."""
        if newest[_METADATA] < 8:
            return {}
        flags = {"AllowAutoTopicCreation": False, "IncludeTopicAuthorizedOperations": True}
        (found,) = broker.send("Metadata", 8, Topics=[{"Name": topic}], **flags)["Topics"]
        # A user who is not denied has at least Describe. The field's default is negative.
        bits = found["TopicAuthorizedOperations"]
        if bits <= 0 and found["ErrorCode"] not in _DENIED:
            return {}
        return {operation: bool(bits >> _ON_TOPICS[operation] & 1) for operation in operations}

    def permits(api: str, **fields: object) -> bool:
        response = broker.send(api, 1, **fields)
        return response.get("Results", [response])[0]["ErrorCode"] not in _DENIED

    yield (
        f"--topic {_PREFIXED}",
        on_topic(name, *_ON_TOPICS) | ({} if may_create else {"Create": False}),
    )
    on_groups = {"Read": permits("Heartbeat", GroupId=name)}
    if _DELETE_GROUPS in newest:
        on_groups["Delete"] = permits("DeleteGroups", GroupsNames=[name])
    yield f"--group {_PREFIXED}", on_groups
    if transaction_code is not None:
        yield f"--transactional-id {_PREFIXED}", {"Write": transaction_code not in _DENIED}
    if _DESCRIBE_CLUSTER not in newest:
        yield "--cluster", {"IdempotentWrite": permits("InitProducerId", TransactionalId=None)}
    for topic in readable:
        yield f"--topic {shlex.quote(topic)}", on_topic(topic, "Read")

"""Checks that a program's run can use the cluster of --bootstrap. It creates nothing there."""

import shlex
from collections.abc import Iterator, Sequence
from contextlib import closing
from uuid import uuid4

from harness.cluster.kubernetes.doctor import result_of
from harness.cluster.outside_cluster import log_in_to
from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.core.cluster import Address
from harness.core.deployment.spec import NAME_PREFIX
from harness.host.java import find_java
from harness.provision.doctor import CheckResult
from harness.provision.message_definitions import definitions_file
from harness.security.access import Access

_TIMEOUT_S, _NO_RUN = 10.0, "no run can start"
_ON_TOPICS = {"Create": 5, "Delete": 6, "Read": 3, "Write": 4, "DescribeConfigs": 10}
"""The bit of each operation in Metadata (KIP-430). Read, Write and Delete imply Describe."""
_METADATA, _DESCRIBE_CLUSTER = 3, 60
"""API keys. The second came with Kafka 2.8, which no longer needs IdempotentWrite (KIP-679)."""
_DENIED = (30, 31, 53)
"""The authorization errors for a group, the cluster and a transactional id."""


def diagnose(access: Access, readable: Sequence[str]) -> Iterator[CheckResult]:
    """Yield a result for Java, the definitions, the login and the ACLs of each resource."""
    security, brokers = access.security(), list[Address]()

    def log_in() -> str:
        brokers.extend(log_in_to(access, timeout_s=_TIMEOUT_S).values())
        return f"{len(brokers)} broker{'s' * (len(brokers) != 1)} at {access.bootstrap}"

    yield result_of("Java", lambda: str(find_java().program), "no run can be verified")
    yield (found := result_of("message definitions", lambda: str(definitions_file()), _NO_RUN))
    yield result_of("login", log_in, _NO_RUN)
    if not (brokers and found.ok):
        return
    user = shlex.quote(f"User:{security.get('sasl.username', 'NAME')}")
    try:
        with closing(BrokerSocket(brokers[0], security, timeout_s=_TIMEOUT_S)) as broker:
            for resource, grants in _grants(broker, readable):
                missing = [operation for operation, is_granted in grants.items() if not is_granted]
                yield CheckResult(
                    name="ACL", ok=not missing, cost="a program's run fails when it needs that",
                    detail=f"{', '.join(missing or grants)} for {resource}",
                    remedy=f"kafka-acls.sh --bootstrap-server {access.bootstrap} --command-config "
                    f"admin.properties --add --allow-principal {user} {resource} "
                    + " ".join(f"--operation {operation}" for operation in missing),
                )  # fmt: skip
    except OSError as error:
        yield CheckResult(
            name="ACL", ok=False, detail=f"not checked on {brokers[0][0]}:{brokers[0][1]}: {error}",
            cost="a run may lack a right", remedy="as described above",
        )  # fmt: skip


def _grants(broker: BrokerSocket, readable: Sequence[str]) -> Iterator[tuple[str, dict[str, bool]]]:
    """Yield each resource, as kafka-acls.sh names it, and whether each operation is granted.

    The requests name nothing that exists, and a broker authorizes one before it notices that.
    """
    name, prefixed = NAME_PREFIX + uuid4().hex, f"{NAME_PREFIX} --resource-pattern-type prefixed"
    newest = {api["ApiKey"]: api["MaxVersion"] for api in broker.send("ApiVersions", 0)["ApiKeys"]}
    if newest[_METADATA] < 8:
        raise ConnectionError("Only Kafka 2.3 and later report a user's rights on a topic.")

    def on_topic(topic: str, *operations: str) -> dict[str, bool]:
        flags = {"AllowAutoTopicCreation": False, "IncludeTopicAuthorizedOperations": True}
        (found,) = broker.send("Metadata", 8, Topics=[{"Name": topic}], **flags)["Topics"]
        return {
            op: bool(found["TopicAuthorizedOperations"] >> _ON_TOPICS[op] & 1) for op in operations
        }

    def permits(api: str, **fields: object) -> bool:
        response = broker.send(api, 1, **fields)
        return response.get("Results", [response])[0]["ErrorCode"] not in _DENIED

    yield f"--topic {prefixed}", on_topic(name, *_ON_TOPICS)
    yield f"--group {prefixed}", {
        "Read": permits("Heartbeat", GroupId=name),
        "Delete": permits("DeleteGroups", GroupsNames=[name]),
    }  # fmt: skip
    yield f"--transactional-id {prefixed}", {"Write": permits("EndTxn", TransactionalId=name)}
    if _DESCRIBE_CLUSTER not in newest:
        yield "--cluster", {"IdempotentWrite": permits("InitProducerId", TransactionalId=None)}
    for topic in readable:
        yield f"--topic {shlex.quote(topic)}", on_topic(topic, "Read")

"""Clusters that stand for a managed Kafka: a run gets an address and a client.properties file.

    python -m tests.suites.managed_clusters secured|oauth

starts one, prints its address and files as one line of JSON, and keeps it until SIGTERM or SIGINT.
"""

import argparse
import json
import secrets
import signal
import threading
from collections.abc import Iterator, Mapping
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory

from confluent_kafka import ConsumerGroupTopicPartitions, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import (
    AclBinding,
    AclOperation,
    AclPermissionType,
    AdminClient,
    NewTopic,
    OffsetSpec,
    ResourcePatternType,
    ResourceType,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)

from harness.core.wait import SIGNAL_CHECK_S, wait_until
from tests.suites.managed.brokers import FOLDER, properties_text, running_brokers
from tests.suites.managed.certificates import new_certificates
from tests.suites.managed.token_endpoint import AUDIENCE, ISSUER, TokenEndpoint, token_endpoint

PREFIX = "kafka-chaos-"
USER = "tester"
PARTITIONS = 3
RECORDS_PER_PARTITION = 10
COMMITTED_OFFSET = 4
"""Of the group `billing`, on each partition of `orders`. A consumer that joined would move it."""

_ADMIN = "admin"
_MODULES = "org.apache.kafka.common.security"
_TIMEOUT_S = 60
_PREFIXED, _LITERAL = ResourcePatternType.PREFIXED, ResourcePatternType.LITERAL
_GRANTS = (
    (ResourceType.TOPIC, PREFIX, _PREFIXED, AclOperation.ALL),
    (ResourceType.GROUP, PREFIX, _PREFIXED, AclOperation.ALL),
    (ResourceType.TRANSACTIONAL_ID, PREFIX, _PREFIXED, AclOperation.ALL),
    # So that only the gateway protects these two, and a test notices if it does not.
    (ResourceType.TOPIC, "orders", _LITERAL, AclOperation.ALL),
    (ResourceType.GROUP, "billing", _LITERAL, AclOperation.ALL),
    (ResourceType.TOPIC, "rates", _LITERAL, AclOperation.READ),
    (ResourceType.TOPIC, "rates", _LITERAL, AclOperation.DESCRIBE),
    (ResourceType.TOPIC, "rates", _LITERAL, AclOperation.DESCRIBE_CONFIGS),
)


@dataclass(frozen=True, kw_only=True)
class Group:
    """`offsets` has the committed offset of each topic and partition."""

    state: str
    offsets: dict[tuple[str, int], int]


@dataclass(frozen=True, kw_only=True)
class Snapshot:
    """`topics` has each topic's end offsets, by partition. Internal topics are left out."""

    topics: dict[str, dict[int, int]]
    groups: dict[str, Group]


@dataclass(frozen=True, kw_only=True)
class ManagedCluster:
    """A running cluster.

    Attributes:
        client_config: the ordinary user's client.properties, with Java's keys.
        librdkafka_config: the same settings, with librdkafka's keys.
        admin: librdkafka's settings for a super user, including `bootstrap.servers`.
        token_endpoint: only with OAUTHBEARER.
    """

    bootstrap: str
    client_config: Path
    librdkafka_config: Path
    admin: dict[str, str] = field(repr=False)
    token_endpoint: TokenEndpoint | None = None

    def snapshot(self) -> Snapshot:
        """Return the topics and groups. Brokers learn of a deletion shortly after its response."""
        admin = AdminClient(self.admin)
        return Snapshot(topics=_end_offsets(admin), groups=_groups(admin))


@contextmanager
def secured_cluster() -> Iterator[ManagedCluster]:
    """Start three brokers with SASL_SSL and ACLs. The user logs in with SCRAM-SHA-512.

    The cluster has the topics `orders` and `rates`, and the group `billing`.
    """
    password, admin_password = secrets.token_urlsafe(18), secrets.token_urlsafe(18)
    scram = f"{_MODULES}.scram.ScramLoginModule required"
    settings = {
        "listener.name.client.sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512",
        "listener.name.client.scram-sha-512.sasl.jaas.config": f"{scram};",
        # A SCRAM user that exists from the start would need the slow storage formatter.
        "listener.name.client.plain.sasl.jaas.config": (
            f'{_MODULES}.plain.PlainLoginModule required user_{_ADMIN}="{admin_password}";'
        ),
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        # The brokers are anonymous to each other, on listeners that are not published.
        "super.users": f"User:{_ADMIN};User:ANONYMOUS",
    }
    login = {"sasl.mechanism": "SCRAM-SHA-512", "sasl.username": USER, "sasl.password": password}
    java_login = {
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.jaas.config": f'{scram} username="{USER}" password="{password}";',
    }
    admin = {"sasl.mechanism": "PLAIN", "sasl.username": _ADMIN, "sasl.password": admin_password}
    with _cluster(3, settings, java_login=java_login, login=login, admin_login=admin) as cluster:
        _add_user(cluster, password)
        _add_data(cluster)
        _await_access(cluster, login)
        yield cluster


@contextmanager
def oauth_cluster(*, token_lifetime_s: int = 3600) -> Iterator[ManagedCluster]:
    """Start an empty broker with SASL_SSL and OAUTHBEARER, and its token endpoint.

    The broker verifies each token's signature, issuer, audience and expiry. It has no authorizer.
    """
    secrets_by_client = {client: secrets.token_urlsafe(18) for client in (USER, _ADMIN)}
    package, jwks = f"{_MODULES}.oauthbearer", f"file:{FOLDER}/jwks.json"
    module = f"{package}.OAuthBearerLoginModule required"
    settings = {
        "listener.name.client.sasl.enabled.mechanisms": "OAUTHBEARER",
        "listener.name.client.oauthbearer.sasl.jaas.config": f"{module};",
        "listener.name.client.oauthbearer.sasl.server.callback.handler.class": (
            f"{package}.OAuthBearerValidatorCallbackHandler"
        ),
        "sasl.oauthbearer.jwks.endpoint.url": jwks,
        "sasl.oauthbearer.expected.audience": AUDIENCE,
        "sasl.oauthbearer.expected.issuer": ISSUER,
        # A connection then ends with its token, unless the client authenticates again (KIP-368).
        "listener.name.client.oauthbearer.connections.max.reauth.ms": str(token_lifetime_s * 1000),
    }
    with token_endpoint(secrets_by_client, lifetime_s=token_lifetime_s) as endpoint:
        shared = {
            "sasl.mechanism": "OAUTHBEARER",
            "sasl.oauthbearer.token.endpoint.url": endpoint.url,
        }

        def login(client: str) -> dict[str, str]:
            return shared | {
                "sasl.oauthbearer.method": "oidc",
                "sasl.oauthbearer.client.id": client,
                "sasl.oauthbearer.client.secret": secrets_by_client[client],
                "sasl.oauthbearer.scope": AUDIENCE,
            }

        java_login = shared | {
            "sasl.login.callback.handler.class": f"{package}.OAuthBearerLoginCallbackHandler",
            "sasl.jaas.config": (
                f'{module} clientId="{USER}" clientSecret="{secrets_by_client[USER]}" '
                f'scope="{AUDIENCE}";'
            ),
        }
        with _cluster(
            1,
            settings,
            java_login=java_login,
            login=login(USER),
            admin_login=login(_ADMIN),
            endpoint=endpoint,
            files={"jwks.json": endpoint.jwks()},
            jvm_flags=f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={jwks}",
        ) as cluster:
            yield cluster


@contextmanager
def _cluster(count, settings, *, java_login, login, admin_login, endpoint=None, **options):
    certificates = new_certificates()
    with (
        TemporaryDirectory(prefix="managed-cluster-") as folder,
        running_brokers(
            count, settings=settings, key_store=certificates.key_store, **options
        ) as bootstrap,
    ):
        authority = Path(folder, "ca.pem")
        authority.write_text(certificates.authority, encoding="utf-8")
        tls = {"security.protocol": "SASL_SSL", "ssl.ca.location": str(authority)}
        java_tls = {
            "security.protocol": "SASL_SSL",
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": str(authority),
        }
        yield ManagedCluster(
            bootstrap=bootstrap,
            client_config=_write(Path(folder, "client.properties"), java_tls | java_login),
            librdkafka_config=_write(Path(folder, "librdkafka.properties"), tls | login),
            admin={"bootstrap.servers": bootstrap, "log_level": "3", **tls, **admin_login},
            token_endpoint=endpoint,
        )


def _write(path: Path, settings: Mapping[str, str]) -> Path:
    path.write_text(properties_text(settings), encoding="utf-8")
    return path


def _results(futures: Mapping[object, Future]) -> dict:
    return {key: future.result(_TIMEOUT_S) for key, future in futures.items()}


def _add_user(cluster: ManagedCluster, password: str) -> None:
    admin = AdminClient(cluster.admin)
    scram = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096)
    credentials = UserScramCredentialUpsertion(USER, scram, password.encode())
    _results(admin.alter_user_scram_credentials([credentials]))
    acls = [
        AclBinding(kind, name, pattern, f"User:{USER}", "*", operation, AclPermissionType.ALLOW)
        for kind, name, pattern, operation in _GRANTS
    ]
    _results(admin.create_acls(acls))


def _add_data(cluster: ManagedCluster) -> None:
    admin, topics = AdminClient(cluster.admin), ("orders", "rates")
    _results(admin.create_topics([NewTopic(topic, PARTITIONS) for topic in topics]))
    producer, errors = Producer({**cluster.admin, "enable.idempotence": True}), []
    for topic in topics:
        for number in range(PARTITIONS * RECORDS_PER_PARTITION):
            producer.produce(
                topic,
                json.dumps({"existing": topic, "number": number}),
                f"key-{number}",
                partition=number % PARTITIONS,
                on_delivery=lambda error, _: errors.append(error),
            )
    assert producer.flush(_TIMEOUT_S) == 0
    assert not any(errors), errors
    offsets = [TopicPartition("orders", number, COMMITTED_OFFSET) for number in range(PARTITIONS)]

    def commit() -> bool:
        # The first request creates the offsets topic, and fails until the coordinator has loaded.
        with suppress(KafkaException):
            request = ConsumerGroupTopicPartitions("billing", offsets)
            result = _results(admin.alter_consumer_group_offsets([request]))["billing"]
            return not any(partition.error for partition in result.topic_partitions)
        return False

    wait_until(commit, timeout_s=_TIMEOUT_S, what="the offsets of the group billing")


def _await_access(cluster: ManagedCluster, login: Mapping[str, str]) -> None:
    """Wait until the user reads from every broker, and every coordinator has loaded."""
    user = AdminClient({**cluster.admin, **login})

    def is_ready() -> bool:
        with suppress(KafkaException):
            return len(_end_offsets(user)) == 2 and "billing" in _groups(user)
        return False

    wait_until(is_ready, timeout_s=_TIMEOUT_S, what="the user's access")


def _end_offsets(admin: AdminClient) -> dict[str, dict[int, int]]:
    topics = admin.list_topics(timeout=_TIMEOUT_S).topics
    end_offsets: dict[str, dict[int, int]] = {
        name: {} for name in sorted(topics) if not name.startswith("__")
    }
    latest = {
        TopicPartition(name, number): OffsetSpec.latest()
        for name in end_offsets
        for number in topics[name].partitions
    }
    for partition, result in _results(admin.list_offsets(latest) if latest else {}).items():
        end_offsets[partition.topic][partition.partition] = result.offset
    return end_offsets


def _groups(admin: AdminClient) -> dict[str, Group]:
    listing = admin.list_consumer_groups().result(_TIMEOUT_S)
    if listing.errors:
        raise KafkaException(listing.errors[0])
    groups = {}
    for group in listing.valid:
        request = ConsumerGroupTopicPartitions(group.group_id)
        committed = _results(admin.list_consumer_group_offsets([request]))[group.group_id]
        offsets = {(each.topic, each.partition): each.offset for each in committed.topic_partitions}
        groups[group.group_id] = Group(state=group.state.name, offsets=offsets)
    return groups


def main() -> None:
    clusters = {"secured": secured_cluster, "oauth": oauth_cluster}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("kind", choices=clusters)
    start = clusters[parser.parse_args().kind]
    stop = threading.Event()
    # A shell starts a background command with SIGINT ignored, so both need a handler.
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: stop.set())
    with start() as cluster:
        admin_config = _write(cluster.client_config.with_name("admin.properties"), cluster.admin)
        description = {
            "bootstrap": cluster.bootstrap,
            "client_config": str(cluster.client_config),
            "librdkafka_config": str(cluster.librdkafka_config),
            "admin_config": str(admin_config),
        }
        print(json.dumps(description), flush=True)  # noqa: T201
        while not stop.wait(SIGNAL_CHECK_S):
            pass


if __name__ == "__main__":
    main()

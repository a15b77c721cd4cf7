"""Combined KRaft brokers whose only published listener is SASL_SSL, on loopback."""

import secrets
import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager

from docker.models.containers import Container

from harness.cluster.docker.cleanup import OWNER_LABEL, RUN_LABEL
from harness.core.errors import ClusterBroken, WaitTimeout
from harness.core.version import DEFAULT_KAFKA
from harness.core.wait import wait_until
from harness.host.owner import owner
from harness.provision.engine import connect
from harness.provision.images import ensure_broker_image
from harness.provision.routes import LOOPBACK, free_ports

FOLDER = "/etc/managed"
"""Where a broker finds its files."""
# Files travel in variables, so that nothing is mounted.
_WRITE = 'printf %s "$FILE_{index}" >{folder}/{name}'
_START_S = 120
_PROTOCOLS = "CONTROLLER:PLAINTEXT,REPLICATION:PLAINTEXT,CLIENT:SASL_SSL"


@contextmanager
def running_brokers(
    count: int,
    *,
    settings: Mapping[str, str],
    key_store: str,
    files: Mapping[str, str] | None = None,
    jvm_flags: str = "",
) -> Iterator[str]:
    """Yield the bootstrap list once every broker has started. The listener's name is CLIENT.

    The containers share the first one's network namespace. Their other listeners are on its
    loopback interface, where no client reaches them.
    """
    image = ensure_broker_image(DEFAULT_KAFKA, say=lambda line: print(line, file=sys.stderr))  # noqa: T201
    name, ports = f"kafka-chaos-managed-{secrets.token_hex(4)}", free_ports(count)
    network = {"ports": {f"{port}/tcp": (LOOPBACK, port) for port in ports}}
    with closing(connect()) as engine, ExitStack() as stack:
        containers = []
        for node_id, port in enumerate(ports, start=1):
            contents = {
                "server.properties": properties_text(
                    {**_settings(node_id, port, count), **settings}
                ),
                "broker.pem": key_store,
                **(files or {}),
            }
            writes = [
                _WRITE.format(index=index, folder=FOLDER, name=file)
                for index, file in enumerate(contents)
            ]
            script = " && ".join([f"mkdir {FOLDER}", *writes, "exec /opt/kafka-chaos/broker"])
            container = engine.containers.create(
                image,
                name=f"{name}-{node_id}",
                entrypoint=["bash", "-c", script],
                environment={
                    "KC_CONFIG": f"{FOLDER}/server.properties",
                    "KC_CLUSTER_ID": "bWFuYWdlZC1jbHVzdGVyMQ",
                    "KC_HEAP_MIB": "256",
                    "KC_JVM_FLAGS": jvm_flags,
                    **{f"FILE_{index}": text for index, text in enumerate(contents.values())},
                },
                # With an owner, `kafka-chaos clean` removes them only after this process has died.
                labels={RUN_LABEL: name, OWNER_LABEL: owner()},
                **network,
            )
            stack.callback(container.remove, force=True, v=True)
            container.start()
            containers.append(container)
            network = {"network_mode": f"container:{containers[0].id}"}
        for container in containers:
            _await_start(container)
        yield ",".join(f"{LOOPBACK}:{port}" for port in ports)


def properties_text(settings: Mapping[str, object]) -> str:
    return "".join(f"{key}={value}\n" for key, value in settings.items())


def _settings(node_id: int, port: int, count: int) -> dict[str, object]:
    inner = f"CONTROLLER://{LOOPBACK}:{9100 + node_id},REPLICATION://{LOOPBACK}:{9200 + node_id}"
    voters = (f"{voter}@{LOOPBACK}:{9100 + voter}" for voter in range(1, count + 1))
    min_isr = min(2, count)
    return {
        "process.roles": "broker,controller",
        "node.id": node_id,
        "controller.quorum.voters": ",".join(voters),
        "controller.listener.names": "CONTROLLER",
        "inter.broker.listener.name": "REPLICATION",
        "listeners": f"{inner},CLIENT://:{port}",
        "advertised.listeners": f"{inner},CLIENT://{LOOPBACK}:{port}",
        "listener.security.protocol.map": _PROTOCOLS,
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": f"{FOLDER}/broker.pem",
        "log.dirs": "/var/lib/kafka/data",
        "auto.create.topics.enable": "false",
        "default.replication.factor": count,
        "min.insync.replicas": min_isr,
        "offsets.topic.num.partitions": 3,
        "offsets.topic.replication.factor": count,
        "transaction.state.log.num.partitions": 3,
        "transaction.state.log.replication.factor": count,
        "transaction.state.log.min.isr": min_isr,
        "share.coordinator.state.topic.num.partitions": 1,
        "share.coordinator.state.topic.replication.factor": count,
        "share.coordinator.state.topic.min.isr": min_isr,
        "group.initial.rebalance.delay.ms": 0,
        # No test stops these brokers, so a busy machine should not fence one.
        "broker.session.timeout.ms": 60000,
        "broker.heartbeat.interval.ms": 500,
        "num.network.threads": 2,
        "num.io.threads": 2,
        "log.cleaner.dedupe.buffer.size": 4 * 2**20,
        "log.index.size.max.bytes": 2**20,
    }


def _await_start(container: Container) -> None:
    def broken(problem: str) -> ClusterBroken:
        log = container.logs(tail=40).decode(errors="replace")
        return ClusterBroken(f"{container.name} {problem}. Its log ends:\n{log}")

    def has_started() -> bool:
        container.reload()
        if container.status == "exited":
            raise broken("exited")
        return b"Kafka Server started" in container.logs()

    try:
        wait_until(has_started, timeout_s=_START_S, what=container.name, interval_s=0.25)
    except WaitTimeout:
        raise broken(f"did not start within {_START_S} s") from None

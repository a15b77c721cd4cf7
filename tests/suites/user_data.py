"""A user's folder with real Kafka logs, and a Compose file that mounts it in several ways."""

import hashlib
import os
import shutil
import socket
from contextlib import closing, contextmanager

import docker
import yaml
from confluent_kafka import Producer

from harness.provision.routes import free_ports

LOG_DIR = "/var/lib/plain/data"
"""The image's default, which the Compose file does not mention."""


def write_kafka_log(image, folder):
    """Run a broker on a folder and kill it, so that its records are above the recovery point."""
    folder.mkdir(parents=True)
    (port,) = free_ports(1)
    settings = {
        "CLUSTER_ID": "dXNlcnMtb3duLWNsdXN0ZQ",
        "KAFKA_HEAP_OPTS": "-Xmx256m",
        "KAFKA_NODE_ID": "1",
        "KAFKA_PROCESS_ROLES": "broker,controller",
        "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@localhost:9093",
        "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
        "KAFKA_LISTENERS": "PLAINTEXT://:9092,CONTROLLER://:9093",
        "KAFKA_ADVERTISED_LISTENERS": f"PLAINTEXT://127.0.0.1:{port}",
    }
    with closing(docker.from_env()) as engine:
        broker = engine.containers.run(
            image,
            detach=True,
            environment=settings,
            user=f"{os.getuid()}:{os.getgid()}",
            ports={"9092/tcp": ("127.0.0.1", port)},
            volumes=[f"{folder}:{LOG_DIR}"],
            tmpfs={"/etc/kafka": f"uid={os.getuid()}"},
        )
        try:
            producer = Producer(
                {
                    "bootstrap.servers": f"127.0.0.1:{port}",
                    "log_level": 0,
                    # By default the send fails if the topic has not been created within 30 s.
                    "topic.metadata.propagation.max.ms": 180_000,
                }
            )
            errors = []
            producer.produce("invoices", b"must survive", on_delivery=lambda e, _: errors.append(e))
            producer.flush(180)
            assert errors == [None], broker.logs(tail=20)
        finally:
            broker.remove(force=True, v=True)
    assert b"must survive" in (folder / "invoices-0" / f"{0:020}.log").read_bytes()


def snapshot(folder):
    """Return the mode, owner, modification time and content hash of everything in a folder."""
    return {
        path: (
            (status := path.lstat()).st_mode,
            status.st_uid,
            status.st_mtime_ns,
            path.is_file() and hashlib.sha256(path.read_bytes()).hexdigest(),
        )
        for path in folder.rglob("*")
    }


@contextmanager
def compose_file_with_data(example, image, folder):
    """Yield the example Compose file, changed to mount the user's data in `folder`."""
    write_kafka_log(image, folder / "1")
    for name in ("2/data", "3"):
        shutil.copytree(folder / "1", folder / name)
        (folder / name).chmod(0o777)  # the brokers run as another user
    (folder / "config").mkdir()
    (folder / "config").chmod(0o777)
    for name in ("config/server.properties", "single.properties"):
        (folder / name).write_text("# the entrypoint overwrites this\n")
        (folder / name).chmod(0o666)
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(folder / "s"))

    def bound(name):
        return {"type": "none", "o": "bind", "device": str(folder / name)}

    with closing(docker.from_env()) as engine:
        external = engine.volumes.create(driver_opts=bound("3"))
        document = yaml.safe_load(example.read_text())
        document["volumes"] = {
            "bound": {"driver_opts": bound("2")},
            "external": {"external": True, "name": external.name},
        }
        mounts = {
            "kafka-1": [f"./1:{LOG_DIR}", "./config:/etc/kafka", "./s:/run/s:ro"],
            "kafka-2": ["bound:/var/lib/plain", "./single.properties:/etc/kafka/server.properties"],
            "kafka-3": [f"external:{LOG_DIR}", "./missing:/missing", "/anonymous"],
        }
        for name, volumes in mounts.items():
            document["services"][name]["volumes"] = volumes
            del document["services"][name]["environment"]["KAFKA_LOG_DIRS"]
        document["services"]["sidecar"] = {
            "image": image,
            "user": "root",
            "entrypoint": ["touch", "/second/new", "/missing/new"],
            "volumes": ["./2:/second"],
            "volumes_from": ["kafka-3"],
        }
        (folder / "compose.yaml").write_text(yaml.safe_dump(document))
        try:
            yield folder / "compose.yaml"
        finally:
            external.remove()

"""A service with a store, an endpoint and its own broker, which is built without a registry."""

import shutil
import sys
from importlib.util import find_spec
from pathlib import Path

import yaml

from harness.provision.images import ensure_agent_image
from harness.provision.routes import free_ports
from tests.suites.commands import PROGRAMS

IMAGE = "kafka-chaos-test-relay"


def relay_files(port, *, abandons="", broker_image="apache/kafka:4.1.0", others=()):
    """Return the Compose file and the scenario. The broker's listener has our controller's port.

    The store is published at `port`. `abandons` names the dependency that the relay does not
    retry, and `others` has further services by name.
    """
    broker = {
        "KAFKA_PROCESS_ROLES": "broker,controller",
        "CLUSTER_ID": "MkU3OEVBNTcwNTJENDM2Qg",
        "KAFKA_LISTENERS": "PLAINTEXT://:9093,CONTROLLER://:9099",
        "KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://kafka:9093",
        "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
        "KAFKA_CONTROLLER_QUORUM_VOTERS": "4@localhost:9099",
        "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR": "1",
    }
    started = {"condition": "service_started"}
    services = {
        "kafka": {"image": broker_image, "environment": broker},
        "topics": {"image": IMAGE, "command": ["topics"], "depends_on": ["kafka"]},
        "store": {"image": IMAGE, "command": ["store"], "ports": [f"127.0.0.1:{port}:8000"]},
        "mailer": {"image": "replaced-by-the-endpoint"},
        "relay": {
            "image": IMAGE,
            "build": "relay",
            "command": ["relay"],
            "init": True,
            "environment": {"ABANDONS": abandons},
            "depends_on": {
                "topics": {"condition": "service_completed_successfully"},
                "store": started,
                "mailer": started,
            },
        },
        **dict(others),
    }
    fetch = (
        f"import urllib.request as r; print(r.urlopen('http://127.0.0.1:{port}').read().decode())"
    )
    scenario = {
        "compose": "services.yaml",
        "app-service": "relay",
        "app-instances": 1,
        "rate": 40,
        "topic-partitions": 2,
        "app-input": ["orders", "refunds"],
        "app-record": "order {{uuid}}",
        "app-topic-record": {"refunds": '{"refund": {number}, "at": {now_ms}}'},
        "app-dump": f'{sys.executable} -S -c "{fetch}"',
        "app-endpoint": "mailer:8000",
        "app-require": "all",
        "app-outage": "3s",
        "app-stuck-after": "12s",
    }
    return {
        "services.yaml": yaml.safe_dump({"services": services}),
        "scenario.yaml": yaml.safe_dump(scenario),
    }


def write_relay(folder, **options):
    """Write the relay's sources and files, with a free port. The options are those above."""
    shutil.copytree(Path(find_spec("kafka").origin).parent, folder / "relay" / "kafka")
    shutil.copy(PROGRAMS / "relay.py", folder / "relay")
    (folder / "relay" / "Dockerfile").write_text(
        f"FROM {ensure_agent_image(say=print)}\nCOPY . /app\n"
        'ENTRYPOINT ["python3", "/app/relay.py"]'
    )
    (port,) = free_ports(1)
    for name, text in relay_files(port, **options).items():
        (folder / name).write_text(text)

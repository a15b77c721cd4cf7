"""`make kubernetes-test` runs these tests as root. They use only the rights that `init` grants."""

import json
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

from harness.core.version import DEFAULT_KAFKA
from harness.provision import images
from tests.kubernetes import clusters
from tests.kubernetes.system import CHECKOUT, Nodes, running_nodes, step

HARNESS_IMAGE = "kafka-chaos/harness:test"


@dataclass(frozen=True)
class User:
    """Runs kafka-chaos with the service account of one cluster."""

    nodes: Nodes
    target: str
    kubeconfig: Path
    store: Path

    @property
    def namespace(self):
        return self.target.partition("/")[0]

    @property
    def cluster(self):
        return ("--kubernetes", self.target, "--context", "test")

    def python(self, *words, **options):
        variables = {"KUBECONFIG": self.kubeconfig, "PYTHONPATH": CHECKOUT, "COLUMNS": 400}
        return self.nodes.run(sys.executable, *words, variables=variables, **options)

    def command(self, *words, **options):
        return self.python("-m", "kafka_chaos", *words, **options)

    def run(self, *words, **options):
        """Return the finished command, and the verdict document."""
        is_complete = "--agent-image" in words or "--app" in words
        skip = () if is_complete else ("--skip", "corrupt-batch,deadlock")
        done = self.command(
            "run", *words, *skip, *self.cluster, "--store", self.store, "--json", **options
        )
        print(done.stderr)  # noqa: T201 (pytest shows it after a failure)
        return done, json.loads(done.stdout)

    def start(self, *words):
        variables = {"KUBECONFIG": self.kubeconfig, "PYTHONPATH": CHECKOUT}
        return self.nodes.start(
            sys.executable,
            "-m",
            "kafka_chaos",
            "run",
            *words,
            *self.cluster,
            "--store",
            self.store,
            variables=variables,
            stderr=subprocess.DEVNULL,
        )

    def kubectl(self, *words):
        return self.nodes.kubectl("--namespace", self.namespace, *words)

    @property
    def folder(self):
        return max(self.store.glob("*/run.json")).parent


@pytest.fixture(scope="session")
def broker_image():
    return images.ensure_broker_image(DEFAULT_KAFKA, say=print)


@pytest.fixture(scope="session")
def agent_image():
    return images.ensure_agent_image(say=print)


@pytest.fixture(scope="session")
def nodes(broker_image, agent_image):
    with running_nodes([broker_image, agent_image]) as running:
        yield running


@pytest.fixture(scope="session")
def harness_image(nodes, tmp_path_factory):
    """The image of examples/kubernetes, on the first node."""
    folder = tmp_path_factory.mktemp("image")
    source = (
        'git -C "$0" ls-files -z --cached --others --exclude-standard | tar -cC "$0" --null -T -'
    )
    step("sh", "-c", f'{source} | tar -xC "$1"', CHECKOUT, folder)
    base = f"BASE={_base_with_this_machines_index(tmp_path_factory.mktemp('base'))}"
    dockerfile = folder / "examples/kubernetes/Dockerfile"
    step(
        "docker",
        "build",
        "--network=host",
        "--build-arg",
        base,
        "-f",
        dockerfile,
        "-t",
        HARNESS_IMAGE,
        folder,
    )
    nodes.load("node-1", HARNESS_IMAGE)
    return HARNESS_IMAGE


def _base_with_this_machines_index(folder):
    """A proxy in front of the package index may have a certificate of its own."""
    bundle = "/etc/ssl/certs/ca-certificates.crt"
    (folder / "bundle.crt").write_bytes(Path(bundle).read_bytes())
    base = images.ensure_base_image(say=print)
    (folder / "Dockerfile").write_text(
        f"FROM {base}\nCOPY bundle.crt /\nENV PIP_CERT=/bundle.crt SSL_CERT_FILE=/bundle.crt\n"
    )
    step("docker", "build", "-t", "kafka-chaos/harness:base", folder)
    return "kafka-chaos/harness:base"


def user_of(nodes, target, agent_image, folder):
    """Apply the Role that `init` writes, and return its service account."""
    role, namespace = folder / "role.yaml", target.partition("/")[0]
    role.unlink(missing_ok=True)
    user = User(nodes, target, folder / "kubeconfig", folder / "runs")
    done = user.command("init", role, "--kubernetes", target, "--agent-image", agent_image)
    assert done.returncode == 0, done.stderr
    nodes.kubectl("apply", "--filename", role)
    config = json.loads(nodes.kubectl("config", "view", "--flatten", "--output=json"))
    token = nodes.kubectl("create", "token", "kafka-chaos", "--namespace", namespace)
    config["users"][0]["user"] = {"token": token.strip()}
    user.kubeconfig.write_text(json.dumps(config))
    return user


@pytest.fixture(scope="module")
def combined(nodes, broker_image, request):
    namespace = request.module.__name__.rpartition("test_")[2].replace("_", "-")
    with clusters.deployed(nodes, clusters.combined(namespace, broker_image)) as target:
        yield target


@pytest.fixture
def user(nodes, combined, agent_image, tmp_path):
    return user_of(nodes, combined, agent_image, tmp_path)

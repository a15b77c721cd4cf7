"""Three Kubernetes nodes from packages, in namespaces of their own with no route out."""

import hashlib
import json
import os
import shutil
import subprocess
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from harness.core.errors import EnvironmentBroken
from harness.host.cache import cache_folder
from harness.provision import install
from harness.provision.programs import run_logged

SCRIPTS = Path(__file__).resolve().with_name("nodes")
CHECKOUT = SCRIPTS.parents[2]
STEP_S = 3600
_PAUSE = "kafka-chaos/pause:1"


@dataclass(frozen=True)
class Nodes:
    """A command runs `outside`, where it reaches only the API server, or `inside` the network."""

    folder: Path

    def start(self, *words, place="outside", variables=(), **options):
        inherited = {k: v for k, v in os.environ.items() if not k.lower().endswith("_proxy")}
        # `env` sets them last, because enter.sh sets KUBECONFIG.
        settings = [f"{name}={value}" for name, value in dict(variables).items()]
        command = [SCRIPTS / "enter.sh", self.folder, place, "env", *settings, *words]
        return subprocess.Popen(list(map(str, command)), env=inherited, text=True, **options)

    def run(self, *words, stdin="", **options):
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        with self.start(*words, **pipes, **options) as process:
            output, errors = process.communicate(stdin, timeout=STEP_S)
        return subprocess.CompletedProcess(words, process.returncode, output, errors)

    def kubectl(self, *words, stdin=""):
        done = self.run("kubectl", *words, stdin=stdin)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def load(self, node, image):
        """Copy an image of this machine to one node."""
        save = 'docker save "$0" | "$1" "$2" "$3" ctr --namespace k8s.io images import -'
        step("sh", "-c", save, image, SCRIPTS / "enter.sh", self.folder, node)

    def items(self, *words):
        return json.loads(self.kubectl("get", *words, "--output=json"))["items"]


def ensure_system():
    """Return the folder with the programs of a node. It is built once."""
    recipe = (SCRIPTS / "prepare.sh").read_bytes()
    folder = cache_folder() / f"kubernetes-{hashlib.sha256(recipe).hexdigest()[:12]}"
    if not (folder / "complete").exists():
        if shutil.which("micromamba") is None:
            raise EnvironmentBroken("Kubernetes comes from conda-forge: install micromamba.")
        if shutil.which("debootstrap") is None:
            install.provide_debootstrap(say=print)
        step(SCRIPTS / "prepare.sh", folder)
    return folder


def start_nodes(images):
    """Start the nodes with copies of this machine's `images`, because there is no registry."""
    folder = ensure_system()
    if (folder / "state").exists():
        step(SCRIPTS / "down.sh", folder)
    pause = 'tar -cC "$0" catatonit | docker import -c \'ENTRYPOINT ["/catatonit", "-P"]\' - "$1"'
    step("sh", "-c", pause, folder / "root/usr/bin", _PAUSE)
    step("docker", "save", "--output", folder / "images/images.tar", _PAUSE, *images)
    step("docker", "rmi", _PAUSE)
    step(SCRIPTS / "up.sh", folder, 3)
    return Nodes(folder)


@contextmanager
def running_nodes(images):
    try:
        yield start_nodes(images)
    finally:
        if (ensure_system() / "state").exists():
            step(SCRIPTS / "down.sh", ensure_system())


def step(*words):
    command, log = [str(word) for word in words], cache_folder() / "kubernetes.log"
    run_logged(command, log=log, timeout_s=STEP_S, what="the Kubernetes nodes", say=print)

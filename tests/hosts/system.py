"""A root file system with newer engines, beside this machine's own. It is built once."""

import hashlib
import re
import shutil
import subprocess

from harness.core.errors import EnvironmentBroken
from harness.host.cache import cache_folder
from harness.provision import install
from harness.provision.programs import run_logged

SUITE = "forky"
PACKAGES = (
    "systemd-standalone-sysusers systemd-standalone-tmpfiles docker.io docker-cli docker-compose "
    "docker-buildx iproute2 iptables nftables procps podman runc netavark aardvark-dns catatonit "
    "ca-certificates"
)
CONDA_PACKAGES = ("docker-cli>=29", "docker-compose>=5")
STEP_S = 3600


def ensure_system():
    """Return a folder with Debian's engines in `root`, and the newest CLI in `conda`."""
    recipe = repr((SUITE, PACKAGES, CONDA_PACKAGES)).encode()
    folder = cache_folder() / f"hosts-{hashlib.sha256(recipe).hexdigest()[:12]}"
    if folder.exists():
        return folder
    if shutil.which("micromamba") is None:
        raise EnvironmentBroken("The newest Docker CLI comes from conda-forge: install micromamba.")
    if shutil.which("debootstrap") is None:
        install.provide_debootstrap(say=print)
    built = folder.with_suffix(".draft")
    root, script = built / "root", "/usr/share/debootstrap/scripts/sid"
    if not (policy := root / "usr/sbin/policy-rc.d").exists():
        shutil.rmtree(built, ignore_errors=True)
        # In a namespace, so that no mount outlives a failure.
        step("unshare", "--mount", "debootstrap", "--variant=minbase", SUITE, root, "", script)
        policy.write_text("#!/bin/sh\nexit 101\n")
        policy.chmod(0o755)
    # This machine's proxy, and what it accepts of its mirror.
    settings = subprocess.check_output(["apt-config", "dump"], text=True)
    own = re.findall(r"^Acquire::(?:http|Check-).*\n", settings, re.MULTILINE)
    (root / "etc/apt/apt.conf.d/99host").write_text("".join(own))
    apt = (
        "mount -t proc proc /proc && apt-get update && DEBIAN_FRONTEND=noninteractive apt-get "
        f"install -y --no-install-recommends -o Dpkg::Options::=--force-unsafe-io {PACKAGES}"
    )
    step("unshare", "--mount", "chroot", root, "sh", "-c", apt)
    step("micromamba", "create", "-y", "-p", built / "conda", "-c", "conda-forge", *CONDA_PACKAGES)
    return built.rename(folder)


def step(*words):
    command, log = [str(word) for word in words], cache_folder() / "hosts.log"
    run_logged(command, log=log, timeout_s=STEP_S, what="the test hosts", say=print)

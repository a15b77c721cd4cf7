"""A QEMU guest with systemd, cgroup v2, AppArmor and its own Docker engine.

The guest is emulated, so it needs no KVM. It has no route to any network. Its engine is reached
through a port on 127.0.0.1, and its changes are discarded when it stops.
"""

import hashlib
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path

import docker

from harness.core.errors import EnvironmentBroken
from harness.core.wait import wait_until
from harness.host.cache import cache_folder
from harness.provision import apt
from harness.provision.engine import ENGINE_ERRORS
from harness.provision.programs import run_logged
from harness.provision.routes import free_ports

HOST_PACKAGES = {
    "qemu-system-x86_64": "qemu-system-x86",
    "mmdebstrap": "mmdebstrap",
    "mke2fs": "e2fsprogs",
}
SUITE = "trixie"
PACKAGES = "linux-image-amd64,systemd-sysv,udev,dbus,kmod,apparmor,docker.io,docker-cli,iptables"
ENGINE_PORT = 2375
FILES = {
    "etc/hostname": "guest\n",
    "etc/hosts": "127.0.0.1 localhost guest\n",
    "etc/resolv.conf": "",
    "etc/fstab": "/dev/vda / ext4 defaults 0 1\n",
    # The address that QEMU's user network forwards ports to.
    "etc/systemd/network/en.network": "[Match]\nName=en*\n[Network]\nAddress=10.0.2.15/24\n",
    "etc/systemd/system/docker.socket.d/tcp.conf": (
        f"[Socket]\nListenStream=0.0.0.0:{ENGINE_PORT}\n"
    ),
    "etc/systemd/system/load-images.service": (
        "[Unit]\nAfter=docker.service\nRequires=docker.service\n"
        "[Service]\nType=oneshot\nExecStart=docker load --input /dev/vdb\n"
        "StandardOutput=journal+console\n[Install]\nWantedBy=multi-user.target\n"
    ),
}
ENABLED = ("systemd-networkd", "docker.socket", "docker.service", "load-images.service")
MASKED = ("systemd-networkd-wait-online.service", "apt-daily.timer", "apt-daily-upgrade.timer")
KERNEL_ARGUMENTS = (
    "root=/dev/vda rw console=ttyS0 mitigations=off systemd.default_timeout_start_sec=1800 "
    "systemd.default_device_timeout_sec=1800"
)
STEP_S = 3600


def install_tools() -> None:
    missing = [package for program, package in HOST_PACKAGES.items() if not shutil.which(program)]
    if missing:
        apt.update_lists(say=print)
        apt.install(missing, say=print)


def ensure_system() -> Path:
    """Return a folder with the guest's kernel, initrd and root image, which are built once."""
    recipe = repr((SUITE, PACKAGES, FILES, ENABLED, MASKED)).encode()
    folder = cache_folder() / f"guest-{hashlib.sha256(recipe).hexdigest()[:12]}"
    if folder.exists():
        return folder
    with tempfile.TemporaryDirectory(prefix="guest-build-", dir=cache_folder()) as temporary:
        root, built = Path(temporary) / "root", Path(temporary) / "built"
        # apt downloads as an unprivileged user.
        Path(temporary).chmod(0o755)
        built.mkdir()
        bootstrap = ["mmdebstrap", "--variant=apt", "--arch=amd64", f"--include={PACKAGES}"]
        _step([*bootstrap, SUITE, root], "the guest's packages")
        for name, text in FILES.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).unlink(missing_ok=True)
            (root / name).write_text(text)
        _step(["chroot", root, "systemctl", "enable", *ENABLED], "the guest's services")
        _step(["chroot", root, "systemctl", "mask", *MASKED], "the guest's timers")
        shutil.copyfile(next(root.glob("boot/vmlinuz-*")), built / "vmlinuz")
        shutil.copyfile(next(root.glob("boot/initrd.img-*")), built / "initrd")
        _step(["mke2fs", "-q", "-t", "ext4", "-d", root, built / "root.img", "16G"], "its disk")
        built.rename(folder)
    return folder


@contextmanager
def running_guest(images: Sequence[str], folder: Path) -> Iterator[str]:
    """Boot the guest with copies of this engine's `images`, and yield its `DOCKER_HOST`."""
    install_tools()
    system, archive, console = ensure_system(), folder / "images.tar", folder / "console.log"
    _step(["docker", "save", "--output", archive, *images], "the guest's images")
    (port,) = free_ports(1)
    forward = f"tcp:127.0.0.1:{port}-:{ENGINE_PORT}"
    command = [
        "qemu-system-x86_64",
        "-accel",
        "tcg",
        "-cpu",
        "qemu64",
        "-smp",
        "1",
        "-m",
        "3072",
        "-display",
        "none",
        "-monitor",
        "none",
        "-no-reboot",
        "-serial",
        f"file:{console}",
        "-kernel",
        system / "vmlinuz",
        "-initrd",
        system / "initrd",
        "-append",
        KERNEL_ARGUMENTS,
        "-drive",
        f"file={system / 'root.img'},format=raw,if=virtio,cache=unsafe,snapshot=on",
        "-drive",
        f"file={archive},format=raw,if=virtio,readonly=on",
        "-nic",
        f"user,model=virtio-net-pci,restrict=on,hostfwd={forward}",
    ]
    host = f"tcp://127.0.0.1:{port}"
    with subprocess.Popen(command, stdin=subprocess.DEVNULL) as qemu:

        def is_ready() -> bool:
            if qemu.poll() is not None:
                raise EnvironmentBroken(f"QEMU exited with {qemu.returncode}; see {console}.")
            return _has_images(host, images)

        try:
            what = f"the guest to load its images; see {console}"
            wait_until(is_ready, timeout_s=STEP_S, interval_s=15, what=what)
            yield host
        finally:
            qemu.kill()
            archive.unlink()


def _has_images(host: str, images: Sequence[str]) -> bool:
    try:
        with closing(docker.DockerClient(host, timeout=30)) as engine:
            return all(engine.images.get(image) for image in images)
    except ENGINE_ERRORS:
        return False


def _step(command: Sequence[object], what: str) -> None:
    words = [str(word) for word in command]
    run_logged(words, log=cache_folder() / "guest.log", timeout_s=STEP_S, what=what, say=print)

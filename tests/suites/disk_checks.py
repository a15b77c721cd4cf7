"""What the host's kernel shows of a cluster's loop devices."""

from pathlib import Path

import psutil

from tests.suites.witnesses import shell


def loop_images(project):
    """Return the images of a cluster that are attached to loop devices."""
    images = []
    for file in Path("/sys/block").glob("loop*/loop/backing_file"):
        try:
            images.append(Path(file.read_text().strip()).name)
        except OSError:
            continue
    return sorted(name for name in images if name.startswith(f"{project}-"))


def host_loop_mounts():
    return [
        each for each in psutil.disk_partitions(all=True) if each.device.startswith("/dev/loop")
    ]


def write_error(container, folder):
    """Write a file in a container, and return the error message; empty if there is none."""
    command = f"dd if=/dev/zero of={folder}/../test bs=64k count=1 status=none; rm {folder}/../test"
    return shell(container, command).stderr

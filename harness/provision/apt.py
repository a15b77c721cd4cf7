"""Installing Debian packages with apt, without ever removing one."""

import os
import re
import shutil
from collections.abc import Sequence

from harness.core.errors import EnvironmentBroken
from harness.core.support.progress import Say
from harness.host.cache import cache_folder
from harness.provision.programs import last_error_line, run, run_logged

TIMEOUT_S = 900
# apt translates the output that is parsed here.
_VARIABLES = {"DEBIAN_FRONTEND": "noninteractive", "LC_ALL": "C"}
_APT_GET = ("apt-get", "-q", "-o", "DPkg::Lock::Timeout=300")
_INSTALL = ("install", "-y", "--no-install-recommends")


def may_install() -> bool:
    """Return whether this process can install packages: it is root, and apt exists."""
    return os.geteuid() == 0 and shutil.which("apt-get") is not None


def update_lists(*, say: Say) -> None:
    """Refresh apt's package lists if this process may; a new machine has none."""
    if may_install():
        _apt_get(["update"], what="the package lists", say=say)


def candidate_version(package: str) -> tuple[int, ...] | None:
    """Return the upstream version that apt would install, or None if it offers none."""
    if shutil.which("apt-cache") is None:
        return None
    policy = run(["apt-cache", "policy", package], timeout_s=60, variables=_VARIABLES).stdout
    version = re.search(r"Candidate: (?:\d+:)?(\d+(?:\.\d+)*)", policy)
    return None if version is None else tuple(map(int, version[1].split(".")))


def install(packages: Sequence[str], *, say: Say) -> None:
    """Print what apt will change, then install, unless that would remove a package.

    Call `update_lists` first.
    """
    names = ", ".join(packages)
    if not may_install():
        raise EnvironmentBroken(
            f"Installing needs root and apt: `apt-get install --no-remove {' '.join(packages)}`."
        )
    simulation = run(
        [*_APT_GET, "--simulate", *_INSTALL, *packages], timeout_s=TIMEOUT_S, variables=_VARIABLES
    )
    if simulation.returncode != 0:
        raise EnvironmentBroken(f"apt cannot install {names}: {last_error_line(simulation)}")
    if removed := re.findall(r"^(?:Remv|Purg) (\S+)", simulation.stdout, re.MULTILINE):
        raise EnvironmentBroken(
            f"Installing {names} would remove {', '.join(removed)}, so nothing was installed: "
            "install an equivalent from the same source as the packages that you have."
        )
    # An upgrade has the installed version in brackets after the name.
    changes = re.findall(r"^Inst (\S+) (\[)?", simulation.stdout, re.MULTILINE)
    new = ", ".join(name for name, is_upgrade in changes if not is_upgrade)
    upgraded = ", ".join(name for name, is_upgrade in changes if is_upgrade)
    say(f"apt will install {new or 'nothing new'}{upgraded and f' and upgrade {upgraded}'}.")
    # The installed packages may have changed since the simulation.
    _apt_get([*_INSTALL, "--no-remove", *packages], what=names, say=say)


def _apt_get(arguments: Sequence[str], *, what: str, say: Say) -> None:
    run_logged(
        [*_APT_GET, *arguments],
        log=cache_folder() / f"apt-{arguments[0]}.log",
        timeout_s=TIMEOUT_S,
        what=what,
        say=say,
        environment=_VARIABLES,
    )

"""A lock that stops several processes from building the same thing at once."""

import fcntl
from collections.abc import Iterator
from contextlib import contextmanager

from harness.core.errors import EnvironmentBroken, WaitTimeout
from harness.core.wait import wait_until
from harness.host.cache import cache_folder


@contextmanager
def build_lock(name: str, *, what: str, limit_s: float) -> Iterator[None]:
    """Hold the lock `name`, waiting up to `limit_s` for it. `what` names the build in errors."""
    with (cache_folder() / f"build-{name}.lock").open("w") as file:

        def is_locked() -> bool:
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                return False
            return True

        try:
            wait_until(
                is_locked,
                timeout_s=limit_s,
                interval_s=0.2,
                what=f"another process to build {what}",
            )
        except WaitTimeout as error:
            raise EnvironmentBroken(
                f"Another process has been building {what} for {limit_s:g} s: "
                "stop it and try again."
            ) from error
        yield

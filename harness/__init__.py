"""The harness: runs clusters, breaks them on a schedule, and keeps what happened."""

from harness.deprecated import modules as _deprecated_modules

_deprecated_modules.install()

"""Which exits of a node a failed disk explains."""

import re
from collections.abc import Iterable

from harness.core.deployment.spec import FIRST_CONTROLLER
from harness.core.version import FIRST_OFFLINE_LOG_DIRS, numbers
from verifiers.run_folder.folder import RunInput

_DISK_ERROR = re.compile(
    r"No space left on device|Input/output error|IOException|KafkaStorageException|all log dirs"
)
_FATAL_WITH_OTHER_DIRS = re.compile(
    r"the metadata log dir .* has failed|couldn't communicate offline log dir"
)
"""ReplicaManager.handleLogDirFailure, and BrokerLifecycleManager after log.dir.failure.timeout.ms
(KIP-858)."""


def may_exit(run: RunInput, node: int, *, failed_dirs: int, errors: Iterable[str]) -> bool:
    """Return whether a node may exit by itself, given the errors that it logged before.

    Since 1.0 a broker must keep running while it has a working log directory (KIP-112).
    """
    log_dirs = run.info.cluster.log_dirs if node < FIRST_CONTROLLER else 1
    version = numbers(run.kafka)
    is_fatal = failed_dirs >= log_dirs or (bool(version) and version < FIRST_OFFLINE_LOG_DIRS)
    return any(
        _FATAL_WITH_OTHER_DIRS.search(error) or (is_fatal and _DISK_ERROR.search(error))
        for error in errors
    )

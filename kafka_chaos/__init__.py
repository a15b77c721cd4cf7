"""The public API of kafka-chaos: chaos tests for real Kafka clusters.

Start a cluster and inject faults, or run and verify whole scenarios::

    from kafka_chaos import BrokerKill, Chaos, LeaderOf, TopicSpec, launch, run, verify

    with launch() as cluster:
        cluster.admin.create_topic(TopicSpec(name="orders", partitions=1, replication_factor=3))
        with Chaos(cluster, seed=7)(BrokerKill(), LeaderOf("orders", 0)):
            ...  # your own client works here, on cluster.bootstrap

    result = run("mixed", seed=7)
    report = verify("runs/latest")

The decorators `fault`, `target`, `workload`, `scenario`, `checker` and `claim` register custom
extensions. Names are imported on first use, so a fault needs only the standard library while
`checker` needs Spark. The subpackages are private, as are `harness`, `faults`, `workloads` and
`verifiers`.
"""

import functools
import importlib.util
import os
import threading
from pathlib import Path
from typing import TYPE_CHECKING

from lazy_imports import LazyModule, module_source

if TYPE_CHECKING:
    from kafka_chaos._exports import *  # noqa: F403 (the file is a list of names)
else:
    _EXPORTS = LazyModule(module_source("._exports", __name__), name=__name__)
    # LazyModule takes two threads that ask for the same name for a circular import.
    _LOCK = threading.RLock()
    __all__ = list(_EXPORTS.__all__)

    def __getattr__(name: str) -> object:
        if name in __all__:
            check_packages()
        with _LOCK:
            return getattr(_EXPORTS, name)

    def __dir__() -> list[str]:
        return __all__


@functools.cache
def check_packages() -> None:
    """Raise ImportError if another package on the import path shadows one of this project's."""
    root = Path(__file__).resolve().parent.parent
    for name in ("harness", "faults", "workloads", "verifiers"):
        spec = importlib.util.find_spec(name)
        folders = [] if spec is None else list(spec.submodule_search_locations or ())
        if str(root / name) not in map(os.path.realpath, folders):
            found = folders[0] if folders else "nothing" if spec is None else spec.origin
            raise ImportError(
                f"kafka-chaos needs its own package {name!r} from {root}, and Python finds "
                f"{found} first: rename it, or keep its folder off the import path (`pytest` "
                "in place of `python -m pytest`, or --import-mode=importlib)."
            )

"""The areas of Kafka's code that coverage is reported for."""

import re
from collections.abc import Collection

from harness.core.kafka.areas import AREA_PATTERNS
from harness.journals.run_info import ClusterInfo
from harness.provision.jacoco import Method

_SMALLEST = 10
"""Methods with fewer instructions are mostly accessors and Scala's forwarders."""

_LEFT_OUT = re.compile(
    r"\.generated\.|\.(toString|equals|hashCode|canEqual|copy|unapply|productElement(Name)?)$"
    r"|[sS]treams|Acl|DelegationToken|Scram|ClientQuota|Migration|DLQ|[dD]lq|NoOpStatePersister"
)
"""Generated code, and features that no built-in cluster and workload use."""
_ONLY_ZOOKEEPER = re.compile(r"^kafka\.controller\.|Zk|Zoo[kK]eeper")
_ONLY_KRAFT = re.compile(r"\.(raft|snapshot)\.|^org\.apache\.kafka\.(controller|coordinator)\.")

AREAS = tuple(reversed(AREA_PATTERNS))


def area_of(method: Method, clusters: Collection[ClusterInfo]) -> str | None:
    """Return None for other code, and for code that none of these clusters enables."""
    name = f"{method.owner}.{method.name}"
    modes = {_ONLY_KRAFT if each.uses_zookeeper else _ONLY_ZOOKEEPER for each in clusters}
    if method.size < _SMALLEST or _LEFT_OUT.search(name) or all(m.search(name) for m in modes):
        return None
    owner = f".{method.owner}"
    area = next((each for each, own in AREA_PATTERNS.items() if re.search(own, owner)), None)
    is_enabled = area != "tiered storage" or any(each.tiered for each in clusters)
    return area if is_enabled else None

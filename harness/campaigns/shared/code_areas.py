"""The areas of Kafka's code that coverage is reported for."""

import re
from collections.abc import Collection

from harness.journals.run_info import ClusterInfo
from harness.machine.jacoco import Method

_SMALLEST = 10
"""Methods with fewer instructions are mostly accessors and Scala's forwarders."""

_AREAS = {
    "tiered storage": r"log\.remote\.|\.Remote(Log|Index|Storage)|DelayedRemote|TierStateMachine",
    "share coordinator": r"\.(coordinator|server)\.share\.|SharePartition|DelayedShareFetch",
    "transaction coordinator": r"\.coordinator\.transaction\.",
    "group coordinator": r"\.coordinator\.(group|common)\.",
    "controller": r"\.controller\.",
    "quorum": r"\.(raft|snapshot)\.",
    "storage": r"^\.kafka\.log\.|\.storage\.internals\.",
    "replication": r"^\.kafka\.cluster\.|\.server\.(partition|replica)\.|\.server\.(\w+\.)?(Replica"
    r"|AbstractFetcher|\w*AlterPartition|\w+LeaderEndPoint|FetchSession|\w+FetchContext"
    r"|Delayed(Produce|Fetch|DeleteRecords|ElectLeader))",
}
"""By a pattern for a dot and the class name. The first that matches applies."""
_LEFT_OUT = re.compile(
    r"\.generated\.|\.(toString|equals|hashCode|canEqual|copy|unapply|productElement(Name)?)$"
    r"|[sS]treams|Acl|DelegationToken|Scram|ClientQuota|Migration|DLQ|[dD]lq|NoOpStatePersister"
)
"""Generated code, and features that no built-in cluster and workload use."""
_ONLY_ZOOKEEPER = re.compile(r"^kafka\.controller\.|Zk|Zoo[kK]eeper")
_ONLY_KRAFT = re.compile(r"\.(raft|snapshot)\.|^org\.apache\.kafka\.(controller|coordinator)\.")

AREAS = tuple(reversed(_AREAS))


def area_of(method: Method, clusters: Collection[ClusterInfo]) -> str | None:
    """Return None for other code, and for code that none of these clusters enables."""
    name = f"{method.owner}.{method.name}"
    modes = {_ONLY_KRAFT if each.uses_zookeeper else _ONLY_ZOOKEEPER for each in clusters}
    if method.size < _SMALLEST or _LEFT_OUT.search(name) or all(m.search(name) for m in modes):
        return None
    area = next((each for each, own in _AREAS.items() if re.search(own, f".{method.owner}")), None)
    is_enabled = area != "tiered storage" or any(each.tiered for each in clusters)
    return area if is_enabled else None

"""The areas of Kafka's code."""

AREA_PATTERNS = {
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
"""By a pattern for a dot and the class name. The first that matches applies. Java uses them too."""

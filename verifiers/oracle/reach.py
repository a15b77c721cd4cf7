"""The exceptions to the rule that an excuse has an event, an end, a place and a kind of effect.

Tests over the rule sets fail for any other exception, and for one that is no longer needed.
docs/reference/contracts.md lists these tables.
"""

from collections.abc import Mapping

from verifiers.oracle.causes import INTERNAL_LOSSES, MACHINE_CAUSES, Cause

_INTERNAL = tuple(cause for causes in INTERNAL_LOSSES.values() for cause in causes)
_LOSSES = (Cause.UNCLEAN_ELECTION, Cause.COPIES_DESTROYED, Cause.BELOW_MIN_ISR)
_RETRIES = (
    *(Cause.PRODUCE_HIT, Cause.ELECTION, Cause.DEPOSED_LEADER),
    *(Cause.REPLICA_FAULT, Cause.ISR_SHRINK, Cause.PARTITION_START),
)

Excuse = Cause | tuple[str, Cause]
"""An event, for all anomalies or for the named one."""

WITHOUT_END: Mapping[tuple[Excuse, ...], str] = {
    tuple((name, Cause.UNCLEAN_ELECTION) for name in ("poll-skip", "int-poll-skip")): (
        "This holds only for a gap next to a record that is not in the final log. A consumer may "
        "return a record that it has fetched at any later time, and the loss has its own verdict."
    ),
    (Cause.SERVICE_RESTART,): "The program may wait for ever for data that the service has lost.",
}
"""The events whose windows last until the end of the run, even after a confirmed heal."""

WITHOUT_PLACE: Mapping[tuple[Excuse, ...], str] = {
    (("client-gave-up", Cause.UNCLEAN_ELECTION),): "A fatal error does not name its partition.",
    (("static-reassignment", Cause.GROUP_HIT),): (
        "The request may be that of an earlier process with the same instance id."
    ),
    (("share-undelivered", Cause.SHARE_HIT),): "Any member may have acquired the record.",
    _INTERNAL: "One partition of an internal topic holds state for every partition under test.",
    (Cause.EPOCH_BUMP,): "A bump for one partition restarts the sequence numbers of all others.",
    (Cause.COORDINATOR_FAULT, Cause.COORDINATOR_LOSS): (
        "One coordinator serves all members and partitions of the group."
    ),
    (Cause.KAFKA_LOSS, Cause.SERVICE_KILL, Cause.STORE_LOSS, Cause.SERVICE_RESTART): (
        "The run does not know where a user's program keeps its state."
    ),
    tuple(cause for cause in Cause if cause in MACHINE_CAUSES): (
        "Nodes and clients share the machine, and wait for each other. The verdict is UNKNOWN."
    ),
}
"""The events whose windows name no node, partition or client."""

WITHOUT_KIND: Mapping[tuple[Excuse, ...], str] = {
    (*_LOSSES, *_INTERNAL): (
        "The kinds of these anomalies only say how a loss of committed data became visible."
    ),
    _RETRIES: (
        "They permit only duplicates and reordered sends, all kinds of which a retry can cause."
    ),
}
"""The events after which a rule may permit every kind of its anomaly, with any exception."""

WITHOUT_EFFECT: Mapping[tuple[Excuse, ...], str] = {
    (Cause.LOSS, *_LOSSES, Cause.NO_COMMIT): (
        "The window has offsets only if the run shows where the log continued, or a first commit. "
        "That of an unclean election limits only the jumps between polls by their offsets."
    ),
    (*_INTERNAL, Cause.KAFKA_LOSS, Cause.STORE_LOSS): "The lost state may concern any record.",
    (*_RETRIES, Cause.RECONNECT): "A client may repeat any request that is in flight.",
    (Cause.LEADER_FAULT, Cause.SHARE_HIT, Cause.MEMBER_EXIT): (
        "A member may have held any record at that time."
    ),
    (Cause.GROUP_HIT, Cause.COORDINATOR_FAULT, Cause.COORDINATOR_LOSS, Cause.MEMBER_FREEZE): (
        "A member that does not know of its eviction may fetch any record, while the event lasts."
    ),
    (Cause.REPLICA_CRASH, Cause.COORDINATOR_MOVE): "It affects the whole log of that replica.",
}
"""The events whose windows limit neither the offsets nor the `effect` of a violation."""

WITHOUT_ROLE: Mapping[tuple[Excuse, ...], str] = {
    (Cause.REPLICA_FAULT,): "A send waits for the followers, so it can time out and be retried.",
    (Cause.REPLICA_CRASH,): "A follower that has lost a deletion may become the leader.",
    (Cause.ISOLATED_LEADER,): "If the run does not show the active controller, any node may be it.",
}
"""The events for which a fault on a broker that only follows is enough."""

WITHOUT_EVENT: Mapping[str, Mapping[str, tuple[str, ...]]] = {
    "The checker matches each record with an event in its partition, by offset and time. A record "
    "without one has the forbidden kind `unexplained`.": {
        "lost-write": ("acks=0", "acks=1", "copies destroyed"),
    },
    "The checker gives this kind only if a held request of the same client arrived at that time.": {
        "nonmonotonic-send": ("a late request",),
        "consume-repeat": ("a late request",),
        "lost-commit": ("a late request",),
        "group-stuck": ("a late request",),
        "client-gave-up": ("a late request",),
    },
    "The checker gives this kind only just after the proxy returned a fatal error to the client.": {
        "client-gave-up": ("a returned error",),
    },
    "The checker gives this kind only if the client's own history or log shows the cause.": {
        "client-gave-up": ("transaction.timeout.ms", "abort_transaction"),
        "app-stuck": ("--app-liveness",),
    },
    "The checker gives this kind only to a replica that was outside the ISR when it was copied.": {
        "replica-divergence": ("being outside the ISR",),
        "epoch-disorder": ("being outside the ISR",),
        "corrupt-record": ("being outside the ISR",),
    },
    "The client's settings or the program's guarantee allow it at any time, without a fault.": {
        "G1a": ("read_uncommitted",),
        "precommitted-read": ("read_uncommitted",),
        "int-send-skip": ("transactions",),
        "nonmonotonic-poll": ("subscribing in a group",),
        "poll-skip": ("subscribing in a group",),
        "consume-repeat": ("at-least-once processing",),
        "app-missing": ("at-most-once", "the stage's guarantee"),
        "app-duplicate": ("at-least-once", "the stage's guarantee"),
        "app-result": ("at-least-once",),
        "mirror-duplicate": ("MirrorMaker's default mode",),
    },
    "It is no violation, and the incomplete final read makes the verdict UNKNOWN.": {
        "unseen": ("",),
    },
}
"""By reason and anomaly, the `permits` of the rules that permit without `only_after`."""


def declared(table: Mapping[tuple[Excuse, ...], str]) -> frozenset[Excuse]:
    return frozenset(excuse for excuses in table for excuse in excuses)

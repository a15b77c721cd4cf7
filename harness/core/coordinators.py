"""Map a consumer group or transactional id to its coordinator's internal topic partition."""

OFFSETS_TOPIC = "__consumer_offsets"
TRANSACTIONS_TOPIC = "__transaction_state"
SHARE_TOPIC = "__share_group_state"


def coordinating_partition(name: str, partitions: int) -> int:
    """Return the partition whose leader coordinates a group or a transactional id.

    Source: partitionFor in GroupMetadataManager and TransactionStateManager, which takes Java's
    hashCode of the name modulo the number of partitions.
    """
    code = 0
    for unit in memoryview(name.encode("utf-16-le")).cast("H"):
        code = (31 * code + unit) & 0xFFFFFFFF
    # Kafka's Utils.abs is Math.abs, except that it maps Integer.MIN_VALUE to 0.
    signed = code - (1 << 32) if code >> 31 else code
    return (0 if signed == -(1 << 31) else abs(signed)) % partitions


def transactional_id_in_run(name: str, run_id: str) -> str:
    """Return the `transactional.id` that brokers see. The prefix keeps runs on a cluster apart."""
    return f"{run_id}-{name}"


def share_partition_key(group: str, topic_id: str, partition: int) -> str:
    """Return the name that decides a share partition's coordinator.

    Source: SharePartitionKey.asCoordinatorKey.
    """
    return f"{group}:{topic_id}:{partition}"

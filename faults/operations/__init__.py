"""The built-in operations. Importing the package registers them."""

from faults.operations import (
    add_partitions,
    age_coordinators,
    broker_replace,
    burst,
    config_change,
    leader_election,
    log_dir_move,
    reassign,
    rolling_restart,
    topic_recreate,
    upgrade,
    voter_change,
)

__all__ = [
    "add_partitions",
    "age_coordinators",
    "broker_replace",
    "burst",
    "config_change",
    "leader_election",
    "log_dir_move",
    "reassign",
    "rolling_restart",
    "topic_recreate",
    "upgrade",
    "voter_change",
]

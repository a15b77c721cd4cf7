"""The built-in workloads, one per module. `clients` has the processes that they run."""

WITH_FLAGS = (
    "send_poll",
    "transactional",
    "consumer_group",
    "share_group",
    "compacted",
    "retention",
    "app",
    "mirror",
)
"""The workloads that declare settings, in the order of `--help`. Each has a module of that name.

The command line imports only these modules. Scanning the package would import the client modules,
and confluent_kafka with them, for every command.
"""

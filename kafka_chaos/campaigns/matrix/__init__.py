"""Matrices: contracts by settings, claims by Kafka version, and client libraries by guarantee."""

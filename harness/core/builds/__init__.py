"""Kafka builds and patches that a user supplies, and the upgrades between releases."""

"""Reads the logs of Kafka's verifiable producer and consumer as an op history."""

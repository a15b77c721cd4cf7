"""Compares two runs, campaigns or Kafka versions."""

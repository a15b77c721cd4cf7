"""Parsers for the values that users give: durations, sizes, and Kafka settings."""

"""Facts about Kafka: its APIs, ids, groups, timeouts and logs."""

"""Requests to Kafka and ZooKeeper, which work with any cluster."""

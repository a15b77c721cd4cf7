"""A Kafka cluster that runs on Kubernetes, under Strimzi or as StatefulSets."""

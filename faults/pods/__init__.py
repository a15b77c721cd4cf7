"""Faults of a cluster on Kubernetes. Importing this package registers them."""

from faults.pods import node_drain, pod_delete, strimzi, volume_loss

__all__ = ["node_drain", "pod_delete", "strimzi", "volume_loss"]

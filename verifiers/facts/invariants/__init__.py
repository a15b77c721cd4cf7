"""Checks the invariants of the replication protocol on the recorded states of the replicas."""

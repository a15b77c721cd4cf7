"""A proxy that speaks Kafka's protocol. It injects request faults, and can change what clients see.

It needs only the standard library, because the fault agent's image has a copy of this package.
"""

"""The model of a user's program: its settings, records, queries and cases."""

from harness.deprecated.modules import aliases

__getattr__ = aliases(__name__)

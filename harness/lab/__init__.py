"""The words in which a claim is scripted, and those in which it is judged."""

from harness.deprecated.modules import aliases

__getattr__ = aliases(__name__)

"""The built-in claims, one per file.

Batch, group and observation names are stored in run folders, so they must not be changed.
"""

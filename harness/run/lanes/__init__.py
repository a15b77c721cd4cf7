"""Runs many small scenarios at once on one cluster."""

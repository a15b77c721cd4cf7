"""Runs a user's shell command so that none of its processes outlives the harness."""

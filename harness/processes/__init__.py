"""Runs our own child processes and a user's command; saves a stuck client's stacks."""

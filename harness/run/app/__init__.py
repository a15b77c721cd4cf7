"""Runs a user's application during a scenario, and follows its inputs to its outputs."""

"""Scenario configuration: overrides from flags and files, and textual fault descriptions."""

"""Campaigns: series of runs with one summary, grouped by feature."""

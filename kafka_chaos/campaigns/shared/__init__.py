"""Shared by all campaigns: executes and verifies runs, and summarises each result."""

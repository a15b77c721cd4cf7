"""The built-in scenarios, one per module."""

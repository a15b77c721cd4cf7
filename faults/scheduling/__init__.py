"""The built-in targets, events and patterns, which decide where and when a fault is injected."""

"""The built-in faults, one per module. `scheduling` has their targets, events and patterns."""

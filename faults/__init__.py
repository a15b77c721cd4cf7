"""The built-in faults, one per module. `scheduling` has their targets, events and patterns."""

import harness  # noqa: F401 (makes the moved modules of this package importable)

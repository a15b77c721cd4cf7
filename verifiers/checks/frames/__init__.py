"""The declarations of the built-in frames, from which docs/reference/frames.md is generated."""

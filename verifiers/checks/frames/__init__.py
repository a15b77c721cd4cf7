"""The declarations of the built-in frames, from which docs/frames.md is generated."""

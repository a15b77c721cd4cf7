"""The model of a chaos run. This package has no third-party dependencies."""

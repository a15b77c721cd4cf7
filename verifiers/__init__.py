"""The Spark job that judges a run."""

import harness  # noqa: F401 (makes the removed modules of this package importable)

"""The catalogue of known upstream defects, and how each is recognised in a run."""

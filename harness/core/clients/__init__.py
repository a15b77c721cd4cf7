"""The client libraries that a run can use, and their settings and known defects."""

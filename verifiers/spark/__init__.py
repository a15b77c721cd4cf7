"""Spark support: the session, Arrow-based DataFrames, storage access and code shipping."""

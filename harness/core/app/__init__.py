"""The model of a user's program: its settings, records, queries and cases."""

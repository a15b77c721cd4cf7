"""Run a cluster from a user's Compose file, isolated from the user's data."""

"""The clusters that run in Docker: the built-in one, and that of a user's Compose file."""

"""Decides each connection of a user's commands before it exists."""

"""Renders the inputs of a user's application, and finds their ids in its outputs."""

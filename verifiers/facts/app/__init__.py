"""Joins the inputs of a user's application with its outputs."""

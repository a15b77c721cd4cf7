"""Executes a user's queries on the inputs and outputs of a program, and compares the results."""

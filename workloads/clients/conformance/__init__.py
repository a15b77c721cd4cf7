"""Check that a program implements the client protocol, against a mock cluster."""

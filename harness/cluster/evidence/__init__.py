"""Copies the nodes' logs, segments and states into the run folder, through the fault agent."""

"""Runs MirrorMaker 2 from the run's cluster to a second one, and fails groups over to that."""

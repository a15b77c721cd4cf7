"""Nightly campaigns, their run log, known findings and the index page."""

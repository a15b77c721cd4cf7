"""Joins the logs of a mirror's two clusters, and checks its translations of offsets."""

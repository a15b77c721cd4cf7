"""Reads a user's configuration of MirrorMaker 2, and decides what a run does with each key."""

"""Keeps passwords out of everything that is stored or printed."""

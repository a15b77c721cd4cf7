"""Formats that campaigns and reports share."""

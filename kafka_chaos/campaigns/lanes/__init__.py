"""The search of a client library: dozens of small runs at once on one cluster."""

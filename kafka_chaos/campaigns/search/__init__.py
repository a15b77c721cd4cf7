"""The search: short runs with randomised settings, faults and load."""

"""Narrows a finding down: `shrink` minimises its plan, `bisect` finds the Kafka release."""

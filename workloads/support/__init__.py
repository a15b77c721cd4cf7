"""The base classes and schedules that workloads share."""

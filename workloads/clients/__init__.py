"""The client processes of the workloads, and the modules that they share."""

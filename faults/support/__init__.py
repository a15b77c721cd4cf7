"""The base classes and checks that several faults share."""

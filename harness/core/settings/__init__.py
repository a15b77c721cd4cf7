"""The settings of a run: how they are declared, their record, and what a search samples."""

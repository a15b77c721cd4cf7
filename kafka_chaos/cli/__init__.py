"""The command line: commands, settings files and console output."""

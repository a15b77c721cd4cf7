"""The console output of a command that a test ran."""


def console_of(done):
    """Return a finished process's stderr as one line, because the console wraps its sentences."""
    return " ".join(done.stderr.split())

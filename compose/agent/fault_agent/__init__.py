"""The fault agent. It runs in its own container, with only Python 3.11's standard library."""


class AgentError(Exception):
    """A command failed; the message is one sentence for the user."""


class UnchangedError(AgentError):
    """A command failed, and the nodes are as they were before it."""

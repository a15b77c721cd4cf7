"""Results of checkers, without Spark."""

from verifiers.checks.execution import CheckResults, GroupCount


def one_violation(anomaly, kind=None, cause="", at_ns=None):
    """Return the results of a run with one violation, which an event of this type explains."""
    group = GroupCount(count=1, first_ns=at_ns, last_ns=at_ns)
    return CheckResults(
        counts={(anomaly, kind): 1}, examples={}, groups={anomaly: {(kind, str(cause)): group}}
    )

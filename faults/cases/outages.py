"""For how long a case takes something away from the program."""

from harness.core.app.model import Application

OUTAGE_S = 35.0
"""Above the common timeout of 30 s, and above five retries whose backoff doubles from 1 s."""


def usual_outage_s(app: Application) -> float:
    return app.spec.outage_s or OUTAGE_S

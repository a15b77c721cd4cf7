"""Known defects of client libraries, and what fixes them. They only add to the advice."""

import re
from collections.abc import Iterable
from dataclasses import dataclass

Release = tuple[int, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientFix:
    """A defect of the releases from `since` until `fixed`, and the `anomalies` that it causes.

    If no release has fixed it, it has a `workaround` instead.
    """

    library: str
    issue: str
    effect: str
    since: str = ""
    fixed: str = ""
    workaround: str = ""
    anomalies: tuple[str, ...]


CLIENT_FIXES = (
    # Pull request 2094 caused both, and 3422 and 2182 fixed them.
    ClientFix(
        library="sarama",
        issue="IBM/sarama issue 2619",
        since="1.31.0",
        fixed="1.48.0",
        effect="the producer's retries reorder records",
        anomalies=("app-disorder", "nonmonotonic-send", "int-nonmonotonic-send"),
    ),
    ClientFix(
        library="sarama",
        issue="IBM/sarama issue 2175",
        since="1.31.0",
        fixed="1.33.0",
        effect="the producer hangs after a broker's restart",
        anomalies=("app-stuck", "client-stuck"),
    ),
    ClientFix(
        library="sarama",
        issue="IBM/sarama pull request 3283",
        fixed="1.46.1",
        effect="with TLS, a client waits without end for a handshake that gets no response",
        anomalies=("app-stuck", "client-stuck"),
    ),
    # Epoch bumps began in 1.26.2.
    ClientFix(
        library="sarama",
        issue="IBM/sarama pull request 3762",
        since="1.26.2",
        fixed="1.61.1",
        effect="after an epoch bump, an idempotent producer gives two batches the same sequence "
        "number, and the broker acknowledges the second without writing it",
        anomalies=("app-missing", "lost-write"),
    ),
    ClientFix(
        library="sarama",
        issue="IBM/sarama commit d7f28492",
        fixed="1.61.1",
        effect="a transactional producer fails for good if InitProducerId gets "
        "CONCURRENT_TRANSACTIONS, as it often does just after an abort",
        anomalies=("client-gave-up",),
    ),
    ClientFix(
        library="librdkafka",
        issue="librdkafka pull request 4433",
        since="2.1.0",
        fixed="2.3.0",
        effect="after quick leader changes, a consumer repeats OffsetForLeaderEpoch without end",
        anomalies=("app-stuck", "client-stuck"),
    ),
    ClientFix(
        library="kafkajs",
        issue="KafkaJS issue 1303",
        anomalies=("app-missing",),
        effect="after a leader change, send() can resolve without the records of a partition",
        workaround="Check that its result names every partition that had records.",
    ),
)
_BINDING = re.compile(r"^\S+ \S*rdkafka-|^confluent-kafka-(go|dotnet) ")
"""A binding reports librdkafka's version after its own, or has the same release numbers."""
_REPORTS_ITSELF_SINCE = {"sarama": (1, 47)}
"""Earlier releases send the version of the program, or "dev" (IBM/sarama pull request 3415)."""


def upgrade_advice(anomaly: str, library: str, version: str) -> list[str]:
    """Return a line for each defect that fits. An empty `version` is unknown."""
    release, lines = _release(version), []
    for fix in CLIENT_FIXES:
        if fix.library != library or anomaly not in fix.anomalies:
            continue
        condition = "" if release else f", if {library} is older than {fix.fixed}"
        if fix.workaround:
            lines.append(f"may be {fix.issue}: {fix.effect}. {fix.workaround}")
        elif not release or _release(fix.since) <= release < _release(fix.fixed):
            lines.append(
                f"may be {fix.issue}{condition}: {fix.effect}. Release {fix.fixed} fixes it; "
                "upgrade to the newest."
            )
    return lines


def upgrade_advice_for_program(anomaly: str, libraries: Iterable[str]) -> list[str]:
    """Return the same for names with versions, as clients report them to a broker (KIP-511)."""
    lines = []
    for library in libraries:
        name, _, version = _BINDING.sub("librdkafka ", library).partition(" ")
        is_own = _release(version) >= _REPORTS_ITSELF_SINCE.get(name, ())
        lines += upgrade_advice(anomaly, name, version if is_own else "")
    return list(dict.fromkeys(lines))


def _release(version: str) -> Release:
    match = re.match(r"v?(\d+)\.(\d+)\.(\d+)", version)
    return tuple(map(int, match.groups())) if match else ()

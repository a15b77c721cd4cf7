"""Explains why a program has produced no output for its first inputs."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path

from harness.core.app.model import ENDPOINT, FEED, AppSpec
from harness.core.cluster import Address
from harness.core.secrets.masking import MASKS
from harness.run.app.commits import CommitWatch
from harness.run.app.ledger import Ledger

CANNOT_RUN = frozenset({126, 127})
"""The shell's exit statuses for a command that is not executable, and one that is not found."""

_PEERS = 5
_LOG_LINES = 15
_TAIL_BYTES = 16_384
_LINE_CHARS = 300


def observations(
    spec: AppSpec,
    ledger: Ledger,
    commits: CommitWatch,
    exit_codes: Sequence[int],
    requests: Mapping[str, int],
) -> Iterator[str]:
    """Yield what was seen of the program, in the order in which data flows through it."""
    for code, count in Counter(exit_codes).items():
        why = ": the shell could not run a command" if code in CANNOT_RUN else ""
        yield f"It exited {count:,} time{'s' * (count != 1)} with status {code}{why}."
    if spec.input != FEED:
        yield _groups(spec, commits, requests)
    elif not ledger.acknowledged:
        yield (
            "The feed confirmed no record. A URL must respond with 2xx. A command must print each "
            "id as soon as the record is stored, and flush its output."
        )
    if not ledger.outputs:
        yield f"Nothing was written to {spec.output_names}."
    elif not ledger.with_ids:
        last = f" The last one was: {_printable(ledger.without_id)}" * bool(ledger.without_id)
        yield (
            f"The output has {ledger.outputs:,} records, but without ids. An output must contain "
            "its input's id, unencoded, in its key, value or a header. A number in Avro or "
            f"Protobuf needs --app-registry or --app-topic-schema.{last}"
        )
    if ENDPOINT in spec.outputs and not ledger.with_ids:
        yield (
            "The endpoint serves GET, HEAD and OPTIONS, but only a POST, PUT, PATCH or DELETE is "
            "an output. If the program only reads from it, give the output that it writes."
        )


def hidden_topics(spec: AppSpec, named: Iterable[str]) -> Iterator[str]:
    """Name the topics in which the program may expect the data of the real cluster."""
    given = {*spec.tables, *spec.readable_topics}
    if names := sorted(name for name in named if name not in given and not name.startswith("__")):
        yield (
            f"It also uses {_printable(', '.join(names).encode())}, but sees only topics of the "
            "run, which start empty. Name the real ones that it reads in --app-may-read."
        )


def not_connected(others: Iterable[Address], waited_s: float, *, has_exited: bool) -> list[str]:
    """Return the start of the message for a program that ignores the run's brokers."""
    peers = ", ".join(f"{host}:{port}" for host, port in sorted(others)[:_PEERS])
    log_first = " It has exited, so read its log first." * has_exited
    return [
        f"The program did not connect to the run's brokers within {waited_s:.0f} s, so it was "
        f"stopped.{log_first} It must take their addresses from KAFKA_BOOTSTRAP_SERVERS or "
        "{bootstrap}. If its source has localhost:9092, give --port 9092. If it only starts "
        "slowly, raise --app-ready-within.",
        *([f"  It tried to connect to {peers}."] if peers else []),
    ]


def _groups(spec: AppSpec, commits: CommitWatch, requests: Mapping[str, int]) -> str:
    if commits.committing:
        return f"The group {', '.join(commits.committing)} has committed offsets of {spec.input}."
    if commits.groups:
        names = ", ".join(commits.groups)
        return f"The group {names} joined, but has committed no offset of {spec.input}."
    if requests:
        fetched = "fetched records" if "Fetch" in requests else "has not fetched any record"
        return f"It connected to the brokers, and {fetched}. It joined no consumer group."
    return (
        "No consumer group joined, and no request was seen. The program must connect to the "
        "brokers in KAFKA_BOOTSTRAP_SERVERS."
    )


def log_tail(file: Path) -> list[str]:
    """Return a heading and the last lines of a log."""
    content = b""
    if file.is_file():
        with file.open("rb") as log:
            log.seek(max(0, file.stat().st_size - _TAIL_BYTES))
            content = log.read()
    lines = [f"    {_printable(line)}" for line in content.splitlines()[-_LOG_LINES:]]
    return [f"  The end of {file}:", *lines] if lines else [f"  {file} is empty."]


def _printable(content: bytes) -> str:
    text = MASKS.apply(content.decode(errors="replace")).expandtabs(4)[:_LINE_CHARS]
    return "".join(each if each.isprintable() else repr(each)[1:-1] for each in text)

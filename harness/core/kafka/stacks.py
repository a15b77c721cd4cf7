"""Frames of Java stack traces, as the JVM prints them after "at"."""

import re
from collections.abc import Iterable

KAFKA_PACKAGES = ("kafka.", "org.apache.kafka.")
_GENERATED = re.compile(r"\$\$Lambda|\$adapted$")
_NUMBERING = re.compile(r"\$\d+")


def kafka_methods(frames: Iterable[str]) -> tuple[str, ...]:
    """Return Kafka's frames without what changes between builds: lines and lambdas' numbers."""
    methods = (frame.partition("(")[0].rpartition("//")[2] for frame in frames)
    return tuple(
        _NUMBERING.sub("", method)
        for method in methods
        if method.startswith(KAFKA_PACKAGES) and not _GENERATED.search(method)
    )

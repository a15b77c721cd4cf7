"""Gets the definitions of Kafka's messages out of the kafka-clients jars on Maven Central."""

import functools
import hashlib
import json
import os
import tempfile
import urllib.request
from http.client import HTTPException
from pathlib import Path

from harness.core.errors import EnvironmentBroken
from harness.gateway.codec import Codec
from harness.gateway.definitions import read_jar
from harness.host.cache import cache_folder, unusable_cache

JARS = {
    "4.4.0": "1ab07317eb6633241392449d329dbdc5d9251e6ffc4926860f42dd966e88bdf9",
    "3.9.1": "7568b998572d256f0b7bc0afdc1b7a2588b8b08415c62ce314c864a6851ae9d9",
}
"""The SHA-256 of each release, newest first. The last has the versions that Kafka 4 has removed."""
_CENTRAL = "https://repo.maven.apache.org/maven2/org/apache/kafka/kafka-clients"
_SILENCE_S = 60.0


@functools.cache
def definitions_file() -> Path:
    """Return the file for `Codec`. The first call on a machine downloads 20 MB.

    A damaged file is replaced.

    Raises:
        EnvironmentBroken: a jar can neither be downloaded, nor is it in the cache folder.
    """
    file = cache_folder() / f"kafka-messages-{'-'.join(JARS)}.json"
    if _is_intact(file):
        return file
    is_damaged = os.path.exists(file)
    try:
        _write_definitions(file)
    except OSError as error:
        raise unusable_cache(error) from error
    except EnvironmentBroken as error:
        if not is_damaged:
            raise
        raise EnvironmentBroken(f"{file} is damaged, and cannot be replaced. {error}") from error
    return file


def _is_intact(file: Path) -> bool:
    try:
        return bool(Codec(file).definitions.names)
    except (OSError, ValueError, LookupError, TypeError, AttributeError, RecursionError):
        return False


def _write_definitions(file: Path) -> None:
    # Several processes may do this at once.
    with tempfile.TemporaryDirectory(dir=file.parent) as name:
        jars = [_jar(version, Path(name)) for version in JARS]
        draft = Path(name, file.name)
        draft.write_text(json.dumps([each for jar in jars for each in read_jar(jar)]))
        draft.replace(file)


@functools.cache
def codec() -> Codec:
    return Codec(definitions_file())


def _jar(version: str, downloads: Path) -> Path:
    name = f"kafka-clients-{version}.jar"
    url, jar = f"{_CENTRAL}/{version}/{name}", cache_folder() / name
    remedy = f"Without access to Maven Central, copy {name} from a mirror to {jar.parent}."
    if not jar.is_file():
        jar = downloads / name
        try:
            with urllib.request.urlopen(url, timeout=_SILENCE_S) as response:  # noqa: S310 (a constant)
                jar.write_bytes(response.read())
        except (OSError, HTTPException) as error:
            raise EnvironmentBroken(
                f"Kafka's message definitions cannot be downloaded from {url}: {error}. {remedy}"
            ) from error
    if hashlib.sha256(jar.read_bytes()).hexdigest() != JARS[version]:
        raise EnvironmentBroken(f"The checksum of {jar} is not that of Kafka's release. {remedy}")
    return jar

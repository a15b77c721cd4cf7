"""Searches files for secrets."""

from collections.abc import Collection, Iterable
from pathlib import Path


def files_with(secrets: Collection[str], files: Iterable[Path]) -> list[str]:
    """Return the files that contain one of the secrets."""
    return [
        str(file)
        for file in files
        if file.is_file() and any(secret.encode() in file.read_bytes() for secret in secrets)
    ]

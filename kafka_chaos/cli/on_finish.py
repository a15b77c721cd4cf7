"""The `--on-finish` hook: a program that receives a nightly campaign's result on stdin."""

import os
import shlex
import shutil
import signal
import subprocess
from collections.abc import Mapping
from typing import Any

from harness.core.errors import UsageError
from harness.core.secrets.passwords import without_passwords
from harness.core.support.progress import Say
from harness.journals.run_dir import canonical_json

LIMIT_S = 120.0
"""Timeout for the hook, so that the campaign always ends."""


def parse_command(text: str | None) -> list[str] | None:
    """Split a command line; raise UsageError if it is malformed or its program is missing."""
    if text is None:
        return None
    shown = without_passwords(text)
    try:
        arguments = shlex.split(text)
    except ValueError as error:
        raise UsageError(f"--on-finish {shown!r} is not a valid command line: {error}.") from error
    if not arguments or shutil.which(arguments[0]) is None:
        raise UsageError(
            f"--on-finish {shown!r} names no program that can be run: give the path of one, or the "
            "name of one that is on PATH."
        )
    return arguments


def run_hook(
    document: Mapping[str, Any], command: list[str], *, say: Say, limit_s: float = LIMIT_S
) -> None:
    """Run the command with the document on stdin; kill it and its children after `limit_s`.

    A failure or timeout is only printed: the campaign's result does not depend on the hook.
    """
    command_line = without_passwords(shlex.join(command))
    try:
        # Its output goes to stderr, because stdout is reserved for the JSON document.
        process = subprocess.Popen(  # noqa: S603  # the user's own command line, no shell
            command, stdin=subprocess.PIPE, stdout=2, start_new_session=True
        )
    except OSError as error:
        say(f"--on-finish: `{command_line}` could not be started ({error.strerror}).")
        return
    with process:
        try:
            process.communicate(canonical_json(document).encode(), timeout=limit_s)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
            say(f"--on-finish: `{command_line}` did not end within {limit_s:g} s and was killed.")
            return
    if process.returncode != 0:
        say(f"--on-finish: `{command_line}` failed with exit code {process.returncode}.")

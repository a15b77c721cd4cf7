"""Reads the JSON of schema files, and finds the files that they refer to."""

import json
import os
import re
from collections.abc import Iterator
from itertools import islice
from pathlib import Path
from typing import Any

from harness.app_records.templates import read_text

_STRING_OR_COMMENT = re.compile(r'("(?>(?:\\.|[^"\\])*)")|//[^\n]*|/\*.*?\*/', re.DOTALL)
_GENERATED = ("node_modules", "target", "build", "vendor", "venv")
_MAX_FOLDERS = 10_000


def read_schema(path: Path) -> str:
    """Return the text of a schema, converting YAML to JSON, or raise UsageError."""
    if path.suffix.lower() not in (".yaml", ".yml"):
        return read_text(str(path), f"The schema {path}")
    from harness.parsers.user_yaml import yaml_as_json

    return yaml_as_json(path, what="schema")


def parse_json(text: str) -> Any:  # noqa: ANN401 (JSON)
    """Accept comments, as Java's parser of Avro schemas does. Errors keep their line numbers."""
    bare = _STRING_OR_COMMENT.sub(lambda match: match[1] or "\n" * match[0].count("\n"), text)
    return json.loads(bare, strict=False)


def files_below(folder: Path, suffixes: tuple[str, ...]) -> Iterator[Path]:
    """Yield the files of a tree, without hidden folders and those of build tools."""
    for parent, folders, files in islice(os.walk(folder), _MAX_FOLDERS):
        folders[:] = sorted(each for each in folders if each[0] != "." and each not in _GENERATED)
        yield from (Path(parent, name) for name in sorted(files) if name.lower().endswith(suffixes))


def files_near(path: Path, suffixes: tuple[str, ...]) -> Iterator[list[Path]]:
    """Yield the files beside a file, then those below its folder, then below each parent folder.

    The last parent is the root of the repository. Outside one, it is the working directory or
    the first parent, whichever is higher.
    """
    folders = list(path.absolute().parents)
    roots = [n for n, folder in enumerate(folders) if (folder / ".git").exists()]
    last = roots[0] if roots else max(1, folders.index(Path.cwd()) if Path.cwd() in folders else 0)
    yield sorted(each for each in folders[0].iterdir() if each.name.lower().endswith(suffixes))
    for number, folder in enumerate(folders[: last + 1]):
        # The files in /tmp or /home are not one project.
        if roots or len(folder.parts) > 2 or (number == 0 and folder.name):
            yield list(files_below(folder, suffixes))

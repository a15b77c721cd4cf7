"""Generate the reference sections of the fault pages from docstrings, fields and data."""

import inspect
import json
import re
import sys
from collections.abc import Sequence
from dataclasses import MISSING, Field, fields
from pathlib import Path
from typing import Any

from faults.failpoints.catalog import built_in_failpoints
from harness.core.event import EVENTS
from harness.core.fault import FAULTS, TARGETS
from harness.core.pattern import PATTERNS
from harness.core.support.registry import Registry, first_sentence

COMMAND = "python -m kafka_chaos.configuration.fault_reference docs/reference/faults.md"

_GENERATED = re.compile(r"(<!-- generated: (\w+) -->\n).*?(<!-- end -->)", re.DOTALL)
_ATTRIBUTE = re.compile(r"^    (\w+): (.*(?:\n        .*)*)", re.MULTILINE)
_LEAD_IN = re.compile(r"^(Evidence|Limits):")
_BUILT_IN_PACKAGES = ("faults.", "harness.", "kafka_chaos.")


def updated_page(page: str) -> str:
    """Return the page with the text after each `<!-- generated: NAME -->` marker regenerated."""
    sections = {
        "faults": "\n".join(fault_section(*entry) for entry in _built_in(FAULTS)),
        "failpoints": _failpoint_table(),
        "targets": _table("chooses", TARGETS),
        "events": _table("occurs when", EVENTS),
        "patterns": _table("steps", PATTERNS),
    }
    return _GENERATED.sub(lambda match: f"{match[1]}\n{sections[match[2]]}\n{match[3]}", page)


def fault_section(name: str, fault: Any) -> str:  # noqa: ANN401 (any dataclass)
    """Return one fault's section; raises ValueError if a parameter is undocumented."""
    text, _, attributes = (inspect.getdoc(fault) or "").partition("\n\nAttributes:\n")
    paragraphs = [_LEAD_IN.sub(r"**\1:**", paragraph) for paragraph in text.split("\n\n")]
    meanings = {key: _one_line(meaning) for key, meaning in _ATTRIBUTE.findall(attributes)}
    if missing := [field.name for field in fields(fault) if field.name not in meanings]:
        raise ValueError(f"The docstring of {name} lacks {', '.join(missing)} under Attributes.")
    if rows := [f"| `{f.name}` | {_default(f)} | {meanings[f.name]} |" for f in fields(fault)]:
        paragraphs.append("\n".join(["| parameter | default | meaning |", "|---|---|---|", *rows]))
    return "\n\n".join([f"### {name}", *paragraphs]) + "\n"


def _table(heading: str, registry: Registry[Any]) -> str:
    rows = [
        f"| `{_signature(name, entry)}` | {first_sentence(entry)} |"
        for name, entry in _built_in(registry)
    ]
    return "\n".join([f"| {registry.kind} | {heading} |", "|---|---|", *rows, ""])


def _failpoint_table() -> str:
    rows = [
        f"| `{name}` | {point.meaning} | {point.role.replace('_', ' ')} "
        f"| {point.event or point.reached_by.replace('_', ' ')} | {point.availability or 'all'} "
        f"| {'yes' if point.io_error else 'no'} |"
        for name, point in built_in_failpoints().items()
    ]
    heading = "| point | meaning | role | reached by | versions | I/O errors |"
    return "\n".join([heading, "|---" * 6 + "|", *rows, ""])


def _built_in(registry: Registry[Any]) -> list[tuple[str, Any]]:
    return [
        entry for entry in registry.items() if entry[1].__module__.startswith(_BUILT_IN_PACKAGES)
    ]


def _signature(name: str, entry: Any) -> str:  # noqa: ANN401 (any dataclass)
    parameters = [
        field.name if field.default in (MISSING, None) else f"{field.name}={field.default}"
        for field in fields(entry)
    ]
    return f"{name}({', '.join(parameters)})" if parameters else name


def _default(field: Field[Any]) -> str:
    default = field.default if field.default_factory is MISSING else field.default_factory()
    if default is MISSING:
        return "required"
    if default in (None, ()):
        return "none"
    return f"`{default if isinstance(default, str) else json.dumps(default)}`"


def _one_line(text: str) -> str:
    return " ".join(text.split())


def main(arguments: Sequence[str]) -> int:
    """Update the page named by the one argument, and return the exit code."""
    if len(arguments) != 1 or not Path(arguments[0]).is_file():
        sys.stderr.write(f"Usage: {COMMAND}\n")
        return 2
    path = Path(arguments[0])
    path.write_text(updated_page(path.read_text(encoding="utf-8")), encoding="utf-8")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))

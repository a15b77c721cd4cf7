"""Reads known.yaml, the list of known findings."""

import re
from collections.abc import Mapping
from datetime import UTC, date, datetime
from pathlib import Path
from typing import Any

from harness.core.errors import UsageError
from harness.core.scenario import SCENARIOS
from kafka_chaos.campaigns.nightly.known_findings import KnownFindings
from kafka_chaos.campaigns.shared.accepted_findings import Known
from kafka_chaos.configuration.yaml_file import Mistake, Place, YamlFile, nearest, read_yaml, reject
from verifiers.verdict.fingerprint import CONTROL_PREFIX

DEFAULT = Path("known.yaml")
"""Used if it exists and no other file is named."""
BUILTIN = "builtin"
"""Stands for the catalogue of upstream defects, in `--known` and as an entry of the file."""

FIELDS = ("fingerprint", "why", "link", "versions", "until")
REQUIRED = ("fingerprint", "why")
FINGERPRINT = re.compile(r"[\w-]+-[0-9a-f]{8}")


def known_findings(path: Path | None) -> KnownFindings:
    """Return today's known findings from `path`; for None or `builtin`, from ./known.yaml."""
    today = datetime.now(UTC).date()
    builtin = path == Path(BUILTIN)
    if path is None or builtin:
        if not DEFAULT.is_file():
            return KnownFindings(today=today, builtin=builtin)
        path = DEFAULT
    entries, lists_builtin = _read(path)
    return KnownFindings(entries=entries, today=today, builtin=builtin or lists_builtin)


def _read(path: Path) -> tuple[tuple[Known, ...], bool]:
    """Return the entries of a file, and whether it also lists `builtin`."""
    file = read_yaml(path, what="file of known findings")
    if file.document is None:
        return (), False
    if not isinstance(file.document, list):
        reject(
            path, [file.mistake((), "The file must be a list of entries, each starting with -.")]
        )
    entries: list[Known] = []
    mistakes: list[Mistake] = []
    for number, given in enumerate(file.document):
        if given == BUILTIN:
            continue
        errors = _entry_mistakes(file, given, number)
        if not errors:
            try:
                entries.append(_entry(given))
            except UsageError as error:
                errors = [file.mistake((number, "versions"), str(error))]
        mistakes += errors
    seen = [str(e.get("fingerprint") if isinstance(e, dict) else e) for e in file.document]
    mistakes += [
        file.mistake((number, "fingerprint"), f"{name} is listed twice.")
        for number, name in enumerate(seen)
        if name in seen[:number] and name != BUILTIN and not mistakes
    ]
    reject(path, mistakes)
    return tuple(entries), BUILTIN in file.document


def _entry_mistakes(file: YamlFile, given: Any, number: int) -> list[Mistake]:  # noqa: ANN401 (what the file holds)
    """Check an entry, except for the syntax of its version ranges."""
    if not isinstance(given, dict):
        return [file.mistake((number,), "An entry must have the keys fingerprint and why.")]
    place: Place = (number,)
    errors = [
        file.mistake(
            (*place, name),
            f"An entry has no {name}.{nearest(str(name), FIELDS)} It has {', '.join(FIELDS)}.",
        )
        for name in given
        if name not in FIELDS
    ]
    errors += [
        file.mistake(place, f"An entry needs its {name}.")
        for name in REQUIRED
        if not given.get(name)
    ]
    errors += [
        file.mistake((*place, name), f"The {name} of an entry must be a string.")
        for name in ("fingerprint", "why", "link")
        if given.get(name) and not isinstance(given[name], str)
    ]
    if not errors:
        errors += _fingerprint_mistakes(file, given, (*place, "fingerprint"))
    versions = given.get("versions", [])
    if not all(type(each) in (str, int, float) for each in _listed(versions)):
        message = "versions must be a version, a range or a list of them."
        errors.append(file.mistake((*place, "versions"), message))
    if _date(given.get("until")) is None and given.get("until") is not None:
        errors.append(file.mistake((*place, "until"), "until must be a date, such as 2027-03-31."))
    return errors


def _fingerprint_mistakes(file: YamlFile, given: Mapping[str, Any], place: Place) -> list[Mistake]:
    name = given["fingerprint"]
    if name.startswith(CONTROL_PREFIX) or name in SCENARIOS:
        message = (
            f"{name} cannot be listed as known: it belongs to a control run. A control must show "
            "its expected loss and nothing else, or the campaign proves nothing."
        )
    elif not FINGERPRINT.fullmatch(name):
        message = (
            f"{name!r} is not a fingerprint: copy one from a nightly summary, such as "
            "lost-write-9893603c."
        )
    else:
        return []
    return [file.mistake(place, message)]


def _entry(given: Mapping[str, Any]) -> Known:
    return Known(
        fingerprint=given["fingerprint"],
        why=given["why"],
        link=given.get("link") or "",
        versions=tuple(map(str, _listed(given.get("versions", [])))),
        until=_date(given.get("until")),
    )


def _listed(value: Any) -> list[Any]:  # noqa: ANN401 (what the file holds)
    if value is None:
        return []
    return value if isinstance(value, list) else [value]


def _date(value: Any) -> date | None:  # noqa: ANN401 (what the file holds)
    """Return the value as a date, or None. YAML's timestamps are dates too, and are rejected."""
    if isinstance(value, datetime):
        return None
    if isinstance(value, date):
        return value
    try:
        return date.fromisoformat(value)
    except (TypeError, ValueError):
        return None

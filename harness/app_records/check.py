"""Rejects templates that would not give the records that their author expects."""

import json
import re
from difflib import get_close_matches
from itertools import chain
from pathlib import Path

from harness.app_records import templates
from harness.app_records.finder import IdFinder
from harness.app_records.numbers import NUMBER_FORMS, integers_in
from harness.app_records.render import NO_KEY, InputRecord, Renderer
from harness.app_records.schema import Undecodable, load_schema
from harness.app_records.templates import PLACEHOLDERS, SAMPLE_RUN
from harness.core.app.formats import DEFAULT_RECORD, AppFormats, InputFormat
from harness.core.app.model import FEED
from harness.core.errors import UsageError

_LIKE_NO_KEY = ("none", "null", "nil", "~")
_BEFORE_JSON = re.compile(r"(?>\s*(?:(?://|#|--|~~~).*|```\w*|/\*(?s:.*?)\*/))+")
_SAMPLES = 3
"""A float may hold one id by chance."""


def sample_records(formats: AppFormats) -> dict[str, InputRecord]:
    """Return the first record of each topic that has a template, or raise UsageError."""
    for path in formats.schemas.values():
        load_schema(path)
    for path in formats.key_schemas.values():
        if load_schema(path).source.kind != "AVRO":
            raise UsageError(f"The schema of a key must be in Avro, and {Path(path).name} is not.")
    samples = {}
    for topic, own in formats.inputs.items():
        of_topic = f" for {topic}" if len(formats.inputs) > 1 and topic != FEED else ""
        if own.key != NO_KEY and own.key.strip().lower() in _LIKE_NO_KEY:
            raise UsageError(
                f"--app-key{of_topic} would give every record the text {own.key} as its key. For "
                f"records without a key, write {NO_KEY}."
            )
        for flag, template in _by_flag(own):
            _check_text(f"{flag}{of_topic}", template, formats)
        if not templates.is_function(own.record):
            _check_json(f"--app-record{of_topic}", topic, formats)
            samples[topic] = Renderer(formats, topic, SAMPLE_RUN)(0)
            if topic in formats.schemas:
                _check_encoded(f"--app-record{of_topic}", topic, formats)
    return samples


def template_warnings(formats: AppFormats) -> list[str]:
    """Return a warning for each template with text that only looks like a placeholder."""
    known = ", ".join(f"{{{name}}}" for name in (*PLACEHOLDERS, "int:LOW..HIGH", "choice:A|B"))
    return [
        f"Warning: {flag} has {', '.join(map(_with_hint, unknown))}, which is sent unchanged. "
        f"The placeholders are {known}."
        for flag, text in dict.fromkeys(chain(*map(_by_flag, formats.inputs.values())))
        if (unknown := templates.unknown_placeholders(text))
    ]


def _with_hint(literal: str) -> str:
    near = get_close_matches(re.findall(r"[\w$]+", literal.lower())[0], PLACEHOLDERS, 1, 0.7)
    return f"{literal} (did you mean {{{near[0]}}}?)" if near else literal


def _by_flag(own: InputFormat) -> list[tuple[str, str]]:
    flags = ("--app-record", "--app-key", *(f"--app-header {name}" for name in own.headers))
    return list(zip(flags, own.templates, strict=True))


def _check_text(subject: str, template: str, formats: AppFormats) -> None:
    for name in IdFinder(formats, SAMPLE_RUN).forms:
        span = NUMBER_FORMS[name].span
        if constants := [number for number in integers_in(template.encode()) if number in span]:
            raise UsageError(
                f"{subject} has {constants[0]}, which could be taken for a {{{name}}}: choose a "
                f"constant below {span.start:,} or above {span.stop:,}."
            )
        sample = templates.fill(template, dict.fromkeys(PLACEHOLDERS, "x") | {name: span.start})
        if name in templates.placeholders_in(template) and not integers_in(sample.encode()):
            raise UsageError(
                f"{subject} has {{{name}}} inside a word or a fraction, where it cannot be "
                f"recognised: separate it, as in order-{{{name}}}."
            )


def _check_json(subject: str, topic: str, formats: AppFormats) -> None:
    has_schema, record = topic in formats.schemas, formats.inputs[topic].record
    if (before := _BEFORE_JSON.match(record)) and templates.LIKE_JSON.match(record, before.end()):
        raise UsageError(
            f"{subject} has {before[0].split()[0][:20]} before its JSON, which every record would "
            "have too: remove the comment or the Markdown fence."
        )
    if has_schema or templates.LIKE_JSON.match(record):
        try:
            json.loads(
                Renderer(AppFormats(inputs=formats.inputs), topic, SAMPLE_RUN)(0).text,
                parse_int=str,
            )
        except (ValueError, RecursionError) as error:
            raise UsageError(
                f"{subject} {'has a schema' if has_schema else 'looks like JSON'}, but its records "
                f"are not valid JSON ({error}). Text, such as {{id}}, {{uuid}} and {{now}}, needs "
                f"double quotes, as in {DEFAULT_RECORD}."
            ) from error


def _check_encoded(subject: str, topic: str, formats: AppFormats) -> None:
    """Decode the bytes of some records, in which the template's id must have survived."""
    path, render = formats.schemas[topic], Renderer(formats, topic, SAMPLE_RUN)
    for value in range(_SAMPLES):
        try:
            decoded = load_schema(path).decode(render(value).value)
        except Undecodable as error:
            raise UsageError(f"{subject} gives bytes that {path} does not decode.") from error
        has_id = templates.has_id(formats.inputs[topic].record)
        if has_id and value not in IdFinder(formats, SAMPLE_RUN).in_fields(decoded):
            raise UsageError(
                f"The id of {subject} is not in the bytes that {Path(path).name} makes of it. Put "
                "it in a field that keeps it unchanged, such as a string or an integer, and not "
                "in a float, a decimal or a time."
            )

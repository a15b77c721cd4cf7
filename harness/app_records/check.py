"""Rejects templates that would not give the records that their author expects."""

import json

from harness.app_records import templates
from harness.app_records.finder import IdFinder
from harness.app_records.numbers import NUMBER_FORMS, integers_in
from harness.app_records.render import InputRecord, Renderer
from harness.app_records.schema import load_schema
from harness.app_records.templates import PLACEHOLDERS, SAMPLE_RUN
from harness.core.app import FEED
from harness.core.app_formats import DEFAULT_RECORD, AppFormats
from harness.core.errors import UsageError


def sample_records(formats: AppFormats) -> dict[str, InputRecord]:
    """Return the first record of each topic that has a template, or raise UsageError."""
    for path in formats.schemas.values():
        load_schema(path)
    samples = {}
    for topic, own in formats.inputs.items():
        of_topic = f" for {topic}" if len(formats.inputs) > 1 and topic != FEED else ""
        flags = ("--app-record", "--app-key", *(f"--app-header {name}" for name in own.headers))
        for flag, template in zip(flags, own.templates, strict=True):
            _check_text(f"{flag}{of_topic}", template, formats)
        if not templates.is_function(own.record):
            _check_json(f"--app-record{of_topic}", topic, formats)
            samples[topic] = Renderer(formats, topic, SAMPLE_RUN)(0)
    return samples


def _check_text(subject: str, template: str, formats: AppFormats) -> None:
    if unknown := templates.unknown_placeholders(template):
        known = ", ".join(f"{{{name}}}" for name in PLACEHOLDERS)
        raise UsageError(
            f"{subject} has the unknown placeholder {', '.join(unknown)}: only {known} are filled "
            "in. In a JSON string, write a literal brace as \\u007b."
        )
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
    has_schema = topic in formats.schemas
    if has_schema or templates.LIKE_JSON.match(formats.inputs[topic].record):
        try:
            json.loads(
                Renderer(AppFormats(inputs=formats.inputs), topic, SAMPLE_RUN)(0).text,
                parse_int=str,
            )
        except (ValueError, RecursionError) as error:
            raise UsageError(
                f"{subject} {'has a schema' if has_schema else 'looks like JSON'}, but its records "
                f"are not valid JSON ({error}). {{id}}, {{uuid}} and {{now}} are text, and need "
                f"double quotes, as in {DEFAULT_RECORD}."
            ) from error

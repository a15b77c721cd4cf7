"""Loads Jinja templates that escape markup and remove control characters from all values."""

from collections.abc import Callable
from functools import cache
from pathlib import Path

import jinja2
from markupsafe import Markup

from harness import markdown
from harness.core.support.text import LONGEST_TEXT, visible_lines
from verifiers.report import units


@cache
def page_template(path: Path, **filters: Callable[..., object]) -> jinja2.Template:
    """Return a template; `.html.j2` and `.md.j2` templates escape every value.

    A Markdown template also has the filters `code` and `link`. Its macros return plain text, which
    is escaped again, so write Markdown syntax outside macros and expressions.

    A template can include others from its folder. `filters` are added to the built-in `count`.
    """
    is_markdown = path.name.endswith(".md.j2")
    environment = jinja2.Environment(
        loader=jinja2.FileSystemLoader(path.parent),
        autoescape=jinja2.select_autoescape(["html.j2"]),
        trim_blocks=True,
        lstrip_blocks=True,
        undefined=jinja2.StrictUndefined,
        finalize=markdown.escape if is_markdown else _printable,
    )
    environment.filters.update(count=units.count, **filters)
    if is_markdown:
        environment.filters.update(code=markdown.code, link=markdown.link)
    return environment.get_template(path.name)


def _printable(value: object) -> object:
    """Remove control characters other than line breaks."""
    if isinstance(value, Markup) or not isinstance(value, str):
        return value
    return visible_lines(value, LONGEST_TEXT + 20)

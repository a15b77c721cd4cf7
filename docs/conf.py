"""Sphinx's settings for `make docs`. The source folder is the root of the checkout."""

import posixpath
import re
import shutil
from importlib.metadata import version as installed_version
from pathlib import Path
from typing import Any

from sphinx.application import Sphinx

from harness.core.settings.declaration import settings_in

project = "kafka-chaos"
release = installed_version(project)
extensions = ["myst_parser", "sphinx.ext.autodoc", "sphinx.ext.napoleon"]
root_doc = "README"
include_patterns = ["*.md", "docs/**.md", "compose/**.md", "examples/**.md", "tests/patches/*.md"]
myst_heading_anchors = 4
smartquotes = False
highlight_language = "none"
default_role = "literal"
# docs/reference/python.md names each member. This shows one that has no docstring too.
autodoc_default_options = {"undoc-members": True}
autodoc_preserve_defaults = True
add_module_names = False
python_use_unqualified_type_names = True
napoleon_use_ivar = True
toc_object_entries_show_parents = "hide"
html_theme = "furo"
html_search_scorer = str(Path(__file__).with_name("scorer.js"))
html_static_path = html_css_files = ["site.css"]
html_title = f"{project} {release}"
html_show_copyright = html_copy_source = False

_ROOT = Path(__file__).resolve().parents[1]
_LINK = re.compile(r"\[([^]]*)\]\(([^)\s:#]+)\)")
# These match only in the text of an HTML page, and not inside a tag.
_FLAG = re.compile(r"(?<=[ >])--\w[\w-]*(?=[^<>]*<)")
_LONG_NAME = re.compile(r"(?<=[ >])\w[\w.]{26,}(?=[^<>]*<)")


def _navigation() -> str:
    """Return the sidebar: a section for each table of pages in the manual's index."""
    index = (_ROOT / "docs/README.md").read_text(encoding="utf-8")
    sections = {"": ["docs/README", "CHANGELOG", "CONTRIBUTING"]}
    for title, rows in re.findall(r"^\| (\w+) \| contents \|\n((?:\|.*\n)+)", index, re.MULTILINE):
        sections[title] = [f"docs/{page}" for _, page in _LINK.findall(rows)]
    return "".join(
        f"\n```{{toctree}}\n:hidden:\n{f':caption: {title}' * bool(title)}\n\n"
        + "".join(f"{page}\n" for page in pages)
        + "```\n"
        for title, pages in sections.items()
    )


def _adapt(app: Sphinx, name: str, source: list[str]) -> None:
    """Add what only the site needs, so that the pages stay plain Markdown."""
    folder = posixpath.dirname(name)

    def adapted(link: re.Match[str]) -> str:
        if link[2].endswith(".html") and folder.endswith("gallery"):
            # Sphinx would offer a sample report as a download.
            return f'<a href="{link[2]}">{link[1]}</a>'
        return link[1] if (_ROOT / folder / link[2]).is_dir() else link[0]

    source[0] = _LINK.sub(adapted, source[0]) + _navigation() * (name == root_doc)
    # Pages below an index, such as the findings, are reached by links and by the search.
    app.env.metadata[name]["orphan"] = True


def _mark_line_breaks(
    _app: Sphinx, _name: str, _template: str, context: dict[str, str], _tree: object
) -> None:
    """Keep each flag on one line, and let a long name in a table wrap at its separators."""

    def wrappable(table: re.Match[str]) -> str:
        return _LONG_NAME.sub(lambda name: re.sub(r"[._]", r"\g<0><wbr>", name[0]), table[0])

    if "body" in context:
        body = _FLAG.sub(r'<span class="flag">\g<0></span>', context["body"])
        context["body"] = re.sub(r"(?s)<table.*?</table>", wrappable, body)


def _add_settings(_app: Sphinx, _what: str, _name: str, kind: object, *rest: Any) -> None:  # noqa: ANN401 (Sphinx's own)
    """List the fields of a class that are settings, which their declarations describe."""
    own = settings_in(kind).values() if isinstance(kind, type) else ()
    lines: list[str] = rest[-1]
    lines += ["", *(["These fields are also settings:", ""] if own else [])]
    lines += [f"- `{each.field}` (`{each.flag}`): {each.help}" for each in own]


def _write_other_pages(app: Sphinx, _: object) -> None:
    page = f'<!doctype html><meta http-equiv="refresh" content="0; url={root_doc}.html">\n'
    Path(app.outdir, "index.html").write_text(page, encoding="utf-8")
    for report in _ROOT.glob("docs/results/gallery/*.html"):
        shutil.copy(report, Path(app.outdir, report.relative_to(_ROOT)))


def setup(app: Sphinx) -> None:
    app.connect("source-read", _adapt)
    app.connect("html-page-context", _mark_line_breaks)
    app.connect("autodoc-process-docstring", _add_settings, priority=600)
    app.connect("build-finished", _write_other_pages)

"""examples/github_issue.py shows a user's text literally in the issue body."""

import runpy
import shlex
from html.parser import HTMLParser

import pytest
from markdown_it import MarkdownIt

from tests.documented import ROOT

body_of = runpy.run_path(str(ROOT / "examples/github_issue.py"))["body_of"]


class Rendered(HTMLParser):
    def __init__(self, user_text):
        super().__init__()
        self.tags, self.texts, self.outside_code, self._in_code = [], [], "", False
        run = {"run": user_text, "kafka": user_text, "seed": 3}
        finding = {
            "text": user_text,
            "state": "new",
            "nights": 1,
            "first_night": user_text,
            "kafka": [user_text],
            "tonight": [run],
        }
        markdown = MarkdownIt("commonmark").enable(["table", "strikethrough"])
        self.feed(markdown.render(body_of(finding, {"night": user_text})))

    def handle_starttag(self, tag, attrs):
        self._in_code = tag == "code"
        if not self._in_code:
            self.tags.append(tag)

    def handle_endtag(self, tag):
        self._in_code = False

    def handle_data(self, data):
        self.texts.append(data)
        self.outside_code += "" if self._in_code else data


@pytest.mark.parametrize(
    "text",
    [
        "a | b",
        "a \\| b",
        "`x` and ``y``",
        "<img src=x> &amp; </code>|",
        "[link](page) ![image](page)",
        "# *one* __two__ ~~three~~",
        "one\n\n# two\r\n- three",
        "1.",
        "@someone #12",
    ],
)
def test_user_text_is_shown_literally(text):
    one_line = " ".join(text.split())

    rendered = Rendered(text)

    assert rendered.tags == Rendered("plain").tags
    assert rendered.texts.count(one_line) == 6
    assert f"kafka-chaos run --again {shlex.quote(f'runs/{one_line}')}" in rendered.texts
    # GitHub turns these into notifications and links everywhere but in code.
    assert not {"@", "#"} & set(rendered.outside_code)

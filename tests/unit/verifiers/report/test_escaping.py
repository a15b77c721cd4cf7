"""Text from the user or from a broker is shown as written, in every output format."""

from dataclasses import replace
from io import StringIO
from xml.etree import ElementTree

import pytest
from hypothesis import example, given
from hypothesis import strategies as st
from markdown_it import MarkdownIt
from rich.console import Console

from harness import markdown
from harness.core.support.text import visible
from harness.core.verdict import Verdict
from harness.journals.claim import ClaimResult, Outcome
from kafka_chaos.campaigns.matrix.claims import ClaimMatrix
from kafka_chaos.campaigns.matrix.contracts import ContractMatrix, cell_settings
from kafka_chaos.campaigns.narrowing.trials import write_summary
from kafka_chaos.campaigns.nightly.campaign import NightSummary
from kafka_chaos.campaigns.search.campaign import SearchSummary
from kafka_chaos.campaigns.shared.scenario_result import HEADLINES, AnomalyCount, ScenarioResult
from kafka_chaos.cli import console
from tests.scenarios import scenario_of
from tests.unit import report_fixture
from verifiers.report import write_report
from verifiers.report.templates import page_template

PARSER = MarkdownIt("commonmark").enable(["table", "strikethrough"])
SPECIAL = "a|b\n# c <img src=x> `d` *e* _f_ ~~g~~ [h](i) &amp; \\| \x1b[2J j"
SHOWN = visible(SPECIAL)
TEXTS = st.text(alphabet="\\`*_{}[]()<>#+-=.!|~&$;:/ \n\t\x1ba1", max_size=12)


def parsed(page):
    """Return the elements of a Markdown page, and the text of each paragraph, heading or cell."""
    elements, texts = [], []
    for block in PARSER.parse(page):
        if block.type != "inline":
            elements.append(block.type)
            continue
        texts.append("")
        for token in block.children:
            if token.type in ("text", "code_inline"):
                texts[-1] += token.content
            elif token.content not in ("<code>", "</code>"):
                elements.append(token.type)
    return elements, texts


@pytest.mark.parametrize("layout", ["{} z", "- {} z", "## {} z", "| h |\n|---|\n| {} z |"])
@pytest.mark.parametrize("write", [markdown.escape, markdown.code])
@given(text=TEXTS)
@example(text=SPECIAL)
@example(text="1.")
@example(text="    -")
def test_escaped_text_renders_as_written(layout, write, text):
    elements, texts = parsed(layout.format(write(text)))

    assert elements == parsed(layout.format("word"))[0]
    assert texts[-1] == f"{visible(text).strip()} z".strip()


def test_ordinary_names_are_not_changed():
    text = "4.3.1 leader_cut_and_kill acks=1 lost-write ×12 (2 of 3)"

    assert markdown.escape(text) == text
    assert markdown.code("run --seed 7 *") == "`run --seed 7 *`"


def test_a_new_markdown_template_escapes_by_default(tmp_path):
    path = tmp_path / "new.md.j2"
    path.write_text("{{ text }}\n\n{{ [text]|join }}\n\n{{ error }}\n\n{{ text|code }}\n")

    page = page_template(path).render(text=SPECIAL, error=ValueError(SPECIAL))

    assert parsed(page) == (["paragraph_open", "paragraph_close"] * 4, [SHOWN] * 4)


def result(text, **settings):
    return ScenarioResult(
        settings=settings,
        verdict=Verdict.UNKNOWN,
        reasons=(text,),
        run=text,
        kafka=text,
        headlines=dict.fromkeys(HEADLINES, AnomalyCount(count=0, permitted=False)),
    )


def night(text, folder):
    run = result(text, scenario=text, workload=None, acks="1", min_isr=2, seed=3, config=text)
    NightSummary(seed=7, budget_s=None, results=[run]).write(folder)


def search(text, folder):
    run = replace(result(text, number=1, seed=3, flags={}), verdict=Verdict.INVALID)
    SearchSummary(seed=7, kafka=text, elapsed_s=1, results=[run]).write(folder)


def contracts(text, folder):
    run = result(text, **cell_settings(scenario_of({"scenario": "mixed"})))
    plan = {"scenario": text, "seed": 1, "duration_s": 1, "steps": []}
    ContractMatrix(results=[run], wanted=1, plan=plan, left_out={text: text}, runs="../").write(
        folder
    )


def claims(text, folder):
    trial = ClaimResult(
        claim=text,
        number=1,
        sentence=text,
        source=text,
        kafka="4.3.1",
        expected=text,
        outcome=Outcome.UNKNOWN,
        words=text,
        run=text,
    )
    ClaimMatrix([trial], runs="../").write(folder)


def trials(text, folder):
    write_summary(folder, {}, [text, f"  {text}"])


def single_run(text, folder):
    verdict = report_fixture.verdict_document("INVALID", reasons=[text])
    write_report(report_fixture.build(folder, verdict=verdict, scenario=text, command=text))


@pytest.mark.parametrize("write", [night, search, contracts, claims, trials, single_run])
def test_special_characters_do_not_change_the_structure_of_a_page(write, tmp_path):
    pages = {}
    for name, text in (("plain", "WORD"), ("special", SPECIAL)):
        (tmp_path / name).mkdir()
        write(text, tmp_path / name)
        (path,) = (tmp_path / name).glob("*.md")
        pages[name] = parsed(path.read_text())

    elements, texts = pages["plain"]
    assert any("WORD" in text for text in texts)
    assert pages["special"] == (elements, [text.replace("WORD", SHOWN) for text in texts])
    for path in (tmp_path / "special").glob("*.html"):
        assert "<img" not in path.read_text()
        assert "\x1b" not in path.read_text()
    for path in (tmp_path / "special").glob("*.xml"):
        assert SHOWN in "".join(
            value
            for element in ElementTree.parse(path).iter()  # noqa: S314 (written by this test)
            for value in element.attrib.values()
        )


@pytest.mark.parametrize("write", [contracts, claims])
def test_links_reach_a_run_folder_with_any_name(write, tmp_path):
    write("a b#c)?", tmp_path)

    target = "../a%20b%23c%29%3F/report.html"
    assert f'href="{target}"' in (tmp_path / "matrix.html").read_text()
    assert f'href="{target}"' in PARSER.render((tmp_path / "matrix.md").read_text())


def say_as_progress(text):
    with console.live_progress() as progress:
        progress.say(text)


@pytest.mark.parametrize(
    "show",
    [
        console.say,
        say_as_progress,
        lambda text: console.print_lines([text]),
        lambda text: console.print_table([text], [["cell"]]),
        lambda text: console.print_table(["head"], [[f"VALID {text}"]]),
    ],
)
def test_the_console_prints_no_markup_emoji_or_control_character(show, monkeypatch, capsys):
    printed = StringIO()
    monkeypatch.setattr(console, "err", Console(file=printed, soft_wrap=True))

    show("[/x] [red]a host:100:b \x1b[2J c\\")

    output = printed.getvalue() + capsys.readouterr().err
    assert "[/x] [red]a host:100:b \ufffd[2J c\\" in output
    assert "\\\\" not in output

"""The registry of frames. Lists stand for DataFrames, so no Spark is needed."""

import json

import pytest
from typer.testing import CliRunner

from kafka_chaos import UsageError, shared_frame
from kafka_chaos.cli.main import app
from tests.documented import ROOT
from verifiers.checks.checker import CHECKERS
from verifiers.checks.frame import Frames, Input, frame_named, requested_by
from verifiers.checks.frame_reference import all_frames, markdown_page
from verifiers.facts.timeline.builder import SCHEMAS

pytestmark = pytest.mark.usefixtures("own_checkers")


def test_a_derived_frame_is_built_once_when_it_is_requested():
    built = []

    @shared_frame("doubled")
    def doubled(sends):
        built.append("doubled")
        return sends * 2

    shared_frame("counted")(lambda doubled, suspect_records: len(doubled + suspect_records))
    frames = Frames(None, {"sends": [1, 2], "suspect_records": [3]})
    wanted = requested_by(lambda counted, doubled: None)
    assert [each.name for each in wanted["counted"].base_frames] == ["sends", "suspect_records"]
    assert not wanted["counted"].exists_for(Input.OP_HISTORY)
    assert built == []

    assert list(map(frames.rows_of, wanted.values())) == [5, [1, 2, 1, 2]]
    assert built == ["doubled"]


def test_a_custom_frame_with_a_built_in_name_reaches_only_custom_checkers():
    built_in = frame_named("fatal_errors")
    custom = shared_frame("fatal_errors")(lambda events: events)

    assert frame_named("fatal_errors", lambda: None).derive is custom
    assert frame_named("fatal_errors", CHECKERS["client-gave-up"].find) is built_in


def test_an_unknown_frame_is_an_error_with_a_suggestion():
    with pytest.raises(UsageError, match=r"no frame 'send'\. Did you mean 'sends'"):
        frame_named("send")


def test_all_rows_of_the_timeline_have_a_frame():
    assert set(SCHEMAS) <= {frame.name for frame in all_frames()}


def test_each_frame_has_a_meaning_columns_and_one_builder():
    for frame in all_frames():
        builders = [frame.build, frame.derive, frame.feature, frame.inputs is Input.OP_HISTORY]
        assert sum(map(bool, builders)) == 1, frame.name
        assert frame.meaning.endswith("."), frame.name
        assert frame.columns, frame.name


def test_list_frames_shows_built_in_and_custom_frames():
    @shared_frame("slow_sends")
    def slow_sends(sends):
        """The slow sends."""

    listed = json.loads(CliRunner().invoke(app, ["list", "frames", "--json"]).stdout)

    assert listed["slow_sends"] == "The slow sends."
    assert listed["fatal_errors"] == "One row per fatal client error."


def test_the_page_is_up_to_date():
    page = ROOT / "docs/reference/frames.md"

    assert page.read_text(encoding="utf-8") == markdown_page(), "Run `make pages`."

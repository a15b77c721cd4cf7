"""The registry of frames. Lists stand for DataFrames, so no Spark is needed."""

import json

import pytest
from typer.testing import CliRunner

from harness.cli.main import app
from kafka_chaos import UsageError, shared_frame
from tests.documented import ROOT
from verifiers.checks.checker import CHECKERS
from verifiers.checks.frame import Frames, Input, frame_named, requested_by
from verifiers.checks.frame_reference import all_frames, markdown_page
from verifiers.facts.timeline.builder import SCHEMAS

pytestmark = pytest.mark.usefixtures("own_checkers")

RELEASED_NAMES = """
aborted_reads answers app_absent app_disorder app_inputs app_outputs app_phantoms app_repeats
cause_windows ceilings clients coordinators damaged deletions demands differences disjoint
disordered early_skips elections epochs events explanations failed_clients fatals fetches_behind
final group_ends groups_behind interleaved jumps late_requests located log loss_causes losses mops
not_uploaded open_batches operation_changes ops owner_groups parts polls processes processing
producing recoveries refusals replica_batches reprocessed resets sends share_deliveries share_pairs
share_partitions shortages slots static_restarts taken_commits tenures transactional_ids transactors
turns txn_cycles txn_reads txns undeleted unmarked values voter_logs watermarks wrong_keys
wrong_records
"""


def test_a_derived_frame_is_built_once_when_it_is_requested():
    built = []

    @shared_frame("doubled")
    def doubled(sends):
        built.append("doubled")
        return sends * 2

    shared_frame("counted")(lambda doubled, values: len(doubled) + len(values))
    frames = Frames(None, {"sends": [1, 2], "suspect_records": [3]})
    wanted = requested_by(lambda counted, doubled: None)
    assert [each.name for each in wanted["counted"].base_frames] == ["sends", "suspect_records"]
    assert not wanted["counted"].exists_for(Input.OP_HISTORY)
    assert built == []

    assert list(map(frames.rows_of, wanted.values())) == [5, [1, 2, 1, 2]]
    assert built == ["doubled"]


def test_a_custom_frame_with_a_built_in_name_reaches_only_custom_checkers():
    custom = shared_frame("fatal_errors")(lambda events: events)

    assert frame_named("fatal_errors", lambda: None).derive is custom
    assert frame_named("fatal_errors", CHECKERS["client-gave-up"].find) is frame_named("fatals")


def test_an_unknown_frame_is_an_error_with_a_suggestion():
    with pytest.raises(UsageError, match=r"no frame 'send'\. Did you mean 'sends'"):
        frame_named("send")


def test_released_names_and_timeline_rows_have_frames():
    for name in (*RELEASED_NAMES.split(), *SCHEMAS):
        assert name in (frame_named(name).name, frame_named(name).old_name)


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
    assert listed["fatal_errors"] == "One row per fatal client error. Old name: fatals."


def test_the_page_is_up_to_date():
    page = ROOT / "docs/reference/frames.md"

    assert page.read_text(encoding="utf-8") == markdown_page(), "Run `make pages`."

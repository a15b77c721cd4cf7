"""No query has a window frame that Spark computes in quadratic time."""

import re
from pathlib import Path

import verifiers

SHRINKING = re.compile(r"Between\(\s*+(?!Window\.unboundedPreceding)[^,]+,\s*\S*unboundedFollowing")


def test_no_window_frame_shrinks_towards_the_end_of_its_group():
    files = Path(verifiers.__file__).parent.rglob("*.py")

    assert SHRINKING.search("order.rowsBetween(1, Window.unboundedFollowing)")
    assert [file.name for file in files if SHRINKING.search(file.read_text())] == []

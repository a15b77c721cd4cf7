"""Whatever a release offered is still there."""

from pathlib import Path

from tests import public_surface


def test_no_name_parameter_flag_or_registered_name_of_a_release_is_missing():
    released = Path(public_surface.__file__).with_suffix(".txt").read_text().splitlines()

    assert len(released) > 1000
    assert sorted(set(released) - public_surface.surface()) == []

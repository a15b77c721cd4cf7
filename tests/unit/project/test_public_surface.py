"""Whatever a release offered is still there."""

from importlib import import_module
from pathlib import Path

import pytest

from tests import public_surface


def test_no_name_parameter_flag_or_registered_name_of_a_release_is_missing():
    released = Path(public_surface.__file__).with_suffix(".txt").read_text().splitlines()

    assert len(released) > 1000
    assert sorted(set(released) - public_surface.surface()) == []


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_imports_of_released_extensions_still_work():
    lines = Path(public_surface.__file__).with_name("extension_imports.txt").read_text()

    imports = [line.split() for line in lines.splitlines()]

    assert [(m, name) for m, name in imports if not hasattr(import_module(m), name)] == []

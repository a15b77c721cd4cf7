"""The files that the reference page on failpoints shows."""

import re

from tests.documented import ROOT

PAGE = ROOT / "docs/reference/failpoints.md"


def documented(name):
    """Return the YAML file that the page shows under that name."""
    return re.search(rf"```yaml\n(# {name}\n.*?)```", PAGE.read_text(), re.DOTALL)[1]

"""Run folders of schema 1 in its first layout, which recorded less evidence than later ones."""

from collections.abc import Mapping
from typing import Any

NEVER_RECORDED = frozenset({"clients", "coordinators", "processes", "recoveries"})
"""The frames whose input this layout did not have. Checkers that need one are not run."""

NOT_CHECKED = "not checked, because the format of this run folder does not record its input"


def is_first_layout(meta: Mapping[str, Any]) -> bool:
    """Return whether a run.json has the first layout, which had neither `clock` nor `settings`."""
    return "versions" in meta and meta.get("schema") == 1 and not {"clock", "settings"} & set(meta)

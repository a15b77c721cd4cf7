"""Run folders of schema 1 in its first layout, which recorded less evidence than later ones."""

from collections.abc import Mapping
from typing import Any

from harness.journals.run_info import RunInfo

NOT_CHECKED = "not checked, because the format of this run folder does not record its input"


def is_first_layout(info: RunInfo) -> bool:
    """Return whether a run.json has the first layout, which had neither `clock` nor `settings`."""
    return bool(info.versions) and info.schema == 1 and info.clock is None and info.settings is None


def requested_contract(info: RunInfo) -> Mapping[str, Any] | None:
    """Return the contract that the user requested. The first layout has only the one in effect."""
    return info.contract if info.settings is None else info.settings.get("contract")

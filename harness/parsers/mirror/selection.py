"""Decides which of the user's keys MirrorMaker gets in a run, and why not the others."""

import re

from harness.core.secrets.settings import is_harmless
from harness.parsers.mirror.effects import keys_with_effect, right_place
from harness.parsers.mirror.flow import Flow, aliases
from harness.parsers.mirror.model import ADDRESSES, LOGINS, MirrorFile
from harness.parsers.mirror.values import PLACEHOLDER, check_value

_ADDRESS = re.compile(
    r"(^|\.)(bootstrap\.(servers|controllers)|listeners)$|(^|\.)(rest|listeners)\."
)
_LOGIN = re.compile(r"(^|\.)(sasl|ssl|security|config\.providers)(\.|$)")
_PLUGIN = re.compile(
    r"(^|\.)(metric\.reporters|interceptor\.classes|plugin\.(path|version|discovery)|forwarding\.admin\.class"
    r"|config\.override\.policy)$"
)
_NAME = re.compile(r"(^|\.)(name|client\.id|client\.rack|group\.id|storage\.topic)$")
_DECIDED_LATER = re.compile(
    r"(^|\.)((topics|groups)(\.exclude|\.blacklist)?|replication\.factor|transforms)$"
)
"""Their values are replaced or refused as a whole, so they may have placeholders."""


def left_out(file: MirrorFile, flow: Flow) -> dict[str, str]:
    """Return the reason by key. Raise UnusableFile for a wrong value of any other key."""
    effective, reasons = keys_with_effect(flow), {}
    for key, text in file.properties.items():
        if reason := _reason(key, file, flow, has_effect=key in effective):
            reasons[key] = reason
        elif not _DECIDED_LATER.search(key):
            check_value(key, file.label(key), text.strip(), flow.release)
    return reasons


def _reason(key: str, file: MirrorFile, flow: Flow, *, has_effect: bool) -> str | None:
    if not has_effect and _is_of_other_flow(key, flow):
        return "left out with the other flows"
    name = re.sub(
        rf"^({'|'.join(map(re.escape, (str(flow), flow.source, flow.target)))})\.", "", key
    )
    if _LOGIN.search(name):
        return LOGINS
    if _ADDRESS.search(name):
        return ADDRESSES
    if _PLUGIN.search(name):
        return "left out, because the run loads no plugins"
    if not has_effect:
        place = right_place(key, file, flow)
        return f"no effect there, because MirrorMaker reads {place}" if place else _no_effect(flow)
    if not is_harmless(key):
        return "left out, because an unknown key may hold a secret"
    if _NAME.search(name) and PLACEHOLDER.search(file.properties[key]):
        return "left out, because the run resolves no placeholders"
    if name.endswith("min.insync.replicas"):
        return "left out, so that the topics fit the run's brokers"
    return None


def _no_effect(flow: Flow) -> str:
    return f"no effect on this flow in MirrorMaker {'.'.join(map(str, flow.release))}"


def _is_of_other_flow(key: str, flow: Flow) -> bool:
    others = [each for each in aliases(flow.properties) if each not in (flow.source, flow.target)]
    if key.startswith((f"{flow}.", f"{flow.source}.", f"{flow.target}.")):
        return False
    return "->" in key or key.startswith(tuple(f"{each}." for each in others))

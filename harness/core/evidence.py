"""Labels that turn the details of a fault's evidence into text."""

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Any

from harness.core.hit import HIT_COUNT, HITS, recorded_hits
from harness.core.support.grouping import by_key


@dataclass(frozen=True, slots=True)
class EvidenceLabel:
    """How reports show one key of `Evidence.details`.

    Attributes:
        source: the independent check that supplied the value, such as "packet counters". Empty for
            a value that is not an observation, such as a timeout.
        text: a template with `{}` for the value, or a function of the key and the value. The
            function returns None to get the default, which is the key followed by the value.
    """

    source: str
    text: str | Callable[[str, Any], str | None] | None = None

    def format(self, key: str, value: object) -> str:
        """Return one detail as a phrase."""
        if isinstance(self.text, str):
            return self.text.format(format_value(value))
        phrase = self.text(key, value) if self.text else None
        return phrase or f"{key.replace('_', ' ')} {format_value(value)}"


EvidenceLabels = Mapping[str, EvidenceLabel]
"""Labels in display order, by key or by a pattern of keys such as `broker_*`."""


def format_value(value: object) -> str:
    """Return a JSON value as text without braces and quotes."""
    if isinstance(value, Mapping):
        return "; ".join(f"{key}: {format_value(inner)}" for key, inner in value.items()) or "none"
    if isinstance(value, list | tuple):
        return " ".join(map(format_value, value)) or "none"
    if value is None:
        return "none"
    if isinstance(value, bool):
        return "yes" if value else "no"
    return value if isinstance(value, str) else json.dumps(value)


def per_broker(
    template: str, wording: Mapping[str, str] | None = None, *, empty: str = ""
) -> Callable[[str, Any], str | None]:
    """Return the `text` of a label whose value maps node ids to observations.

    Args:
        template: has `{}` for the node id and `{}` for the observation.
        wording: replacements for formatted observations, such as {"yes": "shorter"}.
        empty: the phrase for an empty mapping.
    """

    def text(_: str, value: object) -> str | None:
        if not isinstance(value, Mapping):
            return None
        shown = {node: format_value(observation) for node, observation in value.items()}
        phrases = [template.format(n, (wording or {}).get(v, v)) for n, v in shown.items()]
        return ", ".join(phrases) or empty

    return text


def format_details(details: Mapping[str, Any], labels: EvidenceLabels | None = None) -> str:
    """Return details as one line, using a fault's labels and those of the shared checks."""
    labelled = sorted(_labelled(details, labels), key=lambda entry: entry[0])
    phrases = [label.format(key, details[key]) for _, key, label in labelled]
    return ", ".join(phrases) or "nothing was recorded"


def sources_of(details: Mapping[str, Any], labels: EvidenceLabels | None = None) -> list[str]:
    """Return the names of the independent checks that supplied the details."""
    sources = (label.source for _, _, label in _labelled(details, labels))
    return list(dict.fromkeys(filter(None, sources)))


def _labelled(
    details: Mapping[str, Any], labels: EvidenceLabels | None
) -> list[tuple[int, str, EvidenceLabel]]:
    """Return the display position and the label of each key; unlabelled keys come first."""
    known = {**_SHARED_LABELS, **(labels or {})}
    entries = []
    for key in details:
        if key == HITS and HIT_COUNT in details and not details[key]:
            continue
        pattern = key if key in known else next((p for p in known if fnmatchcase(key, p)), None)
        if pattern is None:
            # Durations are the fault's own limits, not observations.
            source = "" if key.endswith(("_s", "_ms")) else key.replace("_", " ")
            entries.append((0, key, EvidenceLabel(source)))
        else:
            entries.append((list(known).index(pattern), key, known[pattern]))
    return entries


def _process(verb: str) -> Callable[[str, Any], str]:
    def phrase(process: object) -> str:
        pid = process.get("pid") if isinstance(process, Mapping) else process
        return f"{verb} no process" if pid is None else f"{verb} process {format_value(pid)}"

    def text(_: str, value: object) -> str:
        if not isinstance(value, Mapping):
            return phrase(value)
        phrases = [f"broker {node} {phrase(process)}" for node, process in value.items()]
        return ", ".join(phrases) or "no process was checked"

    return text


def _probes(_: str, value: object) -> str | None:
    if not isinstance(value, Mapping):
        return None
    by_result = by_key(value, lambda link: format_value(value[link]))
    groups = "; ".join(f"{' '.join(links)} {result}" for result, links in by_result.items())
    return f"probes: {groups or 'none'}"


def _dropped(_: str, packets: object) -> str:
    count = f"{packets:,}" if isinstance(packets, int) else format_value(packets)
    return f"{count} {'packet was' if packets == 1 else 'packets were'} dropped"


def _error(_: str, message: object) -> str:
    return f"error: {format_value(message).removesuffix('.')}"


def _hit_count(_: str, count: object) -> str | None:
    return f"{count:,} {'hit' if count == 1 else 'hits'}" if isinstance(count, int) else None


def _first_hit(key: str, entries: object) -> str | None:
    hits = recorded_hits({key: entries})
    return f"first hit: {hits[0].what}" if hits else None


_PROBE_RESULTS = {"silent": "accepted and stayed silent", "unreachable": "could not be reached"}
_PROCESS_STATES = {"T": "stopped", "S": "running", "R": "running", "D": "running", "Z": "dead"}

_SHARED_LABELS: EvidenceLabels = {
    "process_before": EvidenceLabel("process table", _process("had")),
    "process_after": EvidenceLabel("process table", _process("then had")),
    "killed": EvidenceLabel("killed", "killed after hanging in shutdown: {}"),
    "exit_status": EvidenceLabel("exit status"),
    "process": EvidenceLabel("process table", _process("has")),
    "process_state": EvidenceLabel(
        "process state", per_broker("the process of broker {} is {}", _PROCESS_STATES)
    ),
    "listener": EvidenceLabel(
        "probe of the listener",
        per_broker("the listener of broker {} {}", _PROBE_RESULTS, empty="no listener was probed"),
    ),
    "dropped_packets": EvidenceLabel("packet counters", _dropped),
    "from_outside": EvidenceLabel(
        "probe from outside",
        per_broker("from outside broker {} {}", _PROBE_RESULTS, empty="no probe from outside"),
    ),
    "probes": EvidenceLabel("probe connections", _probes),
    "also_affected": EvidenceLabel("", "also affected: {}"),
    "error": EvidenceLabel("", _error),
    HIT_COUNT: EvidenceLabel("", _hit_count),
    HITS: EvidenceLabel("record of hits", _first_hit),
}
"""What `Cluster` itself observes, for any fault. A fault's own keys go in its `evidence_labels`."""

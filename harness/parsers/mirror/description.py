"""Says what a run tests of the user's configuration, and what it does about each key."""

import re

from harness.core.mirror import MirrorSpec
from harness.core.secrets.settings import is_harmless
from harness.core.support.grouping import by_key
from harness.parsers.mirror.config import MirrorConfig, read_config
from harness.parsers.mirror.effects import keys_of_offset_syncs
from harness.parsers.mirror.promises import is_on
from harness.parsers.mirror.replacements import replacements

_HONOURED = "honoured"
_SETTING = re.compile(r"[\w>.' -]+\.[a-z][\w-]{0,30}|[a-z]+Pattern|\w+'s \w+", re.ASCII)
"""The rest of a secret whose line lacks its continuation mark is read as further keys."""
_LIMITS = "delivery.timeout.ms", "retries", "max.block.ms"


def key_notes(spec: MirrorSpec, source_brokers: int) -> dict[str, str]:
    """Return what the run does about each key of the user's file, by the key's name there."""
    if spec.config is None:
        return {}
    config = read_config(spec)
    changes = replacements(spec, config.flow, source_brokers)
    reasons = dict.fromkeys(config.flow.properties, _HONOURED) | _consequences(config)
    reasons |= {key: each.reason for key, each in changes.items()} | dict(config.left_out)
    notes = {config.file.label(key): reasons[key] for key in config.file.properties}
    notes = {label: note for label, note in (notes | dict(config.file.notes)).items() if label}
    shown = {
        label: note
        for label, note in notes.items()
        if is_harmless(label) or _SETTING.fullmatch(label) or label in config.flow.properties
    }
    if hidden := len(notes) - len(shown):
        shown[f"{hidden} of the file's keys"] = "left out and not shown, because they are unknown"
    return shown


def description(spec: MirrorSpec, source_brokers: int) -> list[str]:
    """Return the lines that `validate` and a run print."""
    mode = "exactly once" if spec.is_exactly_once else "at least once"
    isolation = "read_committed" if spec.reads_committed else "read_uncommitted"
    lines = [
        f"MirrorMaker {spec.release} copies {spec.source}->{spec.target} {mode}, with "
        f"{isolation} and acks={spec.acks}. {_failover(spec)}"
    ]
    if spec.other_flows:
        lines.append(
            f"- Not tested, because a run has one flow, the first: {', '.join(spec.other_flows)}"
        )
    if spec.restarts_tasks:
        lines.append("- A failed task is restarted, as autoRestart does, and is no violation.")
    lines += [f"- {remark}" for remark in read_config(spec).file.remarks]
    notes = key_notes(spec, source_brokers)
    return lines + [f"- {', '.join(own)}: {why}." for why, own in by_key(notes, notes.get).items()]


def _failover(spec: MirrorSpec) -> str:
    if not spec.writes_checkpoints:
        return "It writes no checkpoints, so no failover is tested."
    return f"Groups fail over by its {'group sync' if spec.syncs_groups else 'checkpoints'}."


def _consequences(config: MirrorConfig) -> dict[str, str]:
    """Return the notes of the honoured keys that change what the run does or can show."""
    spec, flow, notes = config.spec, config.flow, {}
    jobs = {
        "refresh.topics": "so the run creates all topics before MirrorMaker starts",
        "refresh.groups": "so the run's groups exist before MirrorMaker starts",
        "sync.group.offsets": "so the group sync is off",
        "emit.checkpoints": "so no failover is tested",
    }
    causes = [
        (name, consequence)
        for job, consequence in jobs.items()
        for name in (f"{job}.enabled", f"{job}.interval.seconds")
        if not is_on(job, flow) and re.match("(?i)false|-", flow.value(flow.connector, name))
    ]
    if not flow.is_true("emit.offset-syncs.enabled", default=True):
        causes.append(("emit.offset-syncs.enabled", jobs["emit.checkpoints"]))
    if not spec.writes_checkpoints:
        names = flow.connector.keys() & {"groups", "groups.exclude", "groups.blacklist"}
        causes += [(name, "but no group gets checkpoints") for name in names]
    for name, consequence in causes:
        notes[flow.connector[name]] = f"{_HONOURED}, {consequence}"
    for key in keys_of_offset_syncs(flow):
        notes[key] = f"{_HONOURED}, but only for offset syncs; copies take producer.override.…"
    for name in flow.producer.keys() & _LIMITS:
        notes[flow.producer[name]] = f"{_HONOURED}, but only a fault that outlasts it can show it"
    if spec.acks != "all":
        notes[flow.producer["acks"]] = f"{_HONOURED}, so a leader of the target can lose copies"
    return notes

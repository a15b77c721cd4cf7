"""Reads from a flow's settings what MirrorMaker does and promises."""

import re
from dataclasses import replace

from harness.core.mirror import FIRST_EXACTLY_ONCE, FIRST_GROUP_SYNC, MirrorSpec
from harness.parsers.mirror.flow import Flow, items
from harness.parsers.mirror.keys import declared_names
from harness.parsers.mirror.model import MirrorFile, UnusableFile

_ANY_NAMES = ("Any-name_0.9", "orders", "X")
"""An exclusion that matches all of these is taken to match every name."""


def promised(spec: MirrorSpec, file: MirrorFile, flow: Flow) -> MirrorSpec:
    """Return the specification with what the flow promises, or raise UnusableFile."""
    has_groups = not _selects_nothing("groups", file, flow)
    writes_checkpoints = has_groups and _emits_syncs(flow) and is_on("emit.checkpoints", flow)
    has_group_sync = flow.release >= FIRST_GROUP_SYNC and is_on("sync.group.offsets", flow)
    spec = replace(
        spec,
        source=flow.source,
        target=flow.target,
        is_exactly_once=flow.value(flow.worker, "exactly.once.source.support").lower() == "enabled",
        reads_committed=flow.value(flow.consumer, "isolation.level") == "read_committed",
        acks=flow.value(flow.producer, "acks", "all").lower().replace("-1", "all"),
        refreshes_topics=is_on("refresh.topics", flow),
        writes_checkpoints=writes_checkpoints,
        syncs_groups=writes_checkpoints and has_group_sync,
        restarts_tasks=file.restarts_tasks,
    )
    _require_testable(spec, file, flow)
    _require_consistent(spec, file, flow)
    return spec


def is_on(job: str, flow: Flow) -> bool:
    """Return whether a periodic job runs. A negative interval turns it off, like its switch."""
    is_enabled = flow.is_true(f"{job}.enabled", default=job != "sync.group.offsets")
    return is_enabled and int(flow.value(flow.connector, f"{job}.interval.seconds", "1")) >= 0


def _emits_syncs(flow: Flow) -> bool:
    name = "emit.offset-syncs.enabled"
    return name not in declared_names(flow.release) or flow.is_true(name, default=True)


def _selects_nothing(things: str, file: MirrorFile, flow: Flow) -> bool:
    """Return whether the filter of "topics" or "groups" excludes all that it includes."""
    known = declared_names(flow.release) & flow.connector.keys()
    exclusion = next((n for n in (f"{things}.exclude", f"{things}.blacklist") if n in known), "")
    included = items(flow.value(flow.connector, things, ".*"))
    excluded = items(flow.value(flow.connector, exclusion))
    for name, patterns in ((things, included), (exclusion, excluded)):
        if any(pattern.startswith("*") for pattern in patterns):
            raise UnusableFile(
                f"has a pattern in {file.label(flow.connector[name])} that begins with *, which is "
                "no regular expression. Write .* instead."
            )
    return all(any(_covers(other, pattern) for other in excluded) for pattern in included)


def _covers(excluded: str, included: str) -> bool:
    names = (included,) if re.fullmatch(r"[\w.-]+", included) else _ANY_NAMES
    try:
        return excluded == included or all(re.fullmatch(excluded, name) for name in names)
    except re.error:
        # Java has constructs that Python lacks.
        return False


def _require_testable(spec: MirrorSpec, file: MirrorFile, flow: Flow) -> None:
    if _selects_nothing("topics", file, flow):
        raise UnusableFile(f"excludes every topic from {flow}, so nothing is copied.")
    if flow.value(flow.connector, "transforms"):
        raise UnusableFile(
            "has transforms, but the run compares each copy with its record. Leave them out."
        )
    if spec.acks == "0" and spec.writes_checkpoints:
        raise UnusableFile(
            f"has {file.label(flow.producer['acks'])}=0, with which MirrorMaker learns no offset "
            "of the target, so no group could fail over. Set acks=all."
        )


def _require_consistent(spec: MirrorSpec, file: MirrorFile, flow: Flow) -> None:
    """Refuse the combinations with which no task of MirrorMaker starts."""
    if spec.is_exactly_once and flow.release < FIRST_EXACTLY_ONCE:
        raise UnusableFile(
            f"enables exactly-once support, but MirrorMaker {spec.release} has no exactly-once "
            "mode: it came with 3.5."
        )
    is_required = flow.value(flow.connector, "exactly.once.support").lower() == "required"
    is_offered = spec.is_exactly_once and spec.reads_committed
    if is_required and flow.release >= FIRST_EXACTLY_ONCE and not is_offered:
        raise UnusableFile(
            "has exactly.once.support=required, so MirrorMaker starts only with the worker's "
            "exactly.once.source.support=enabled and consumer.isolation.level=read_committed."
        )
    is_idempotent = flow.value(flow.producer, "enable.idempotence").lower() == "true"
    if spec.acks != "all" and (is_idempotent or spec.is_exactly_once):
        raise UnusableFile(
            f"has {file.label(flow.producer['acks'])}={spec.acks}, which an idempotent or "
            "transactional producer refuses. Set acks=all."
        )
    of_syncs = [key for name, key in flow.connector.items() if name.startswith("offset-syncs")]
    if of_syncs and not _emits_syncs(flow):
        raise UnusableFile(
            f"turns offset syncs off, so MirrorMaker refuses {file.label(of_syncs[0])}. Leave "
            "it out."
        )

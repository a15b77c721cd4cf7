"""Reads a user's properties for MirrorMaker 2, and writes those of a run."""

import re
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from harness.core.errors import UsageError
from harness.core.mirror import FIRST_EXACTLY_ONCE, FIRST_GROUP_SYNC, MirrorSpec
from harness.core.version import numbers

_MAX_BYTES = 1 << 20
_FLOW = re.compile(r"(.+)->(.+?)\.enabled")
_REPLACED = re.compile(
    r"(^|\.)(bootstrap\.servers|listeners|replication\.factor|(topics|groups)(\.exclude|\.blacklist)?"
    r"|security\.protocol|metric\.reporters|interceptor\.classes|plugin\.path|clusters"
    r"|forwarding\.admin\.class)$|(^|\.)(sasl|ssl|rest|listeners|config\.providers)(\.|$)"
    r"|password|secret"
)
"""The keys that name addresses, logins or code, or that must fit the run's clusters."""
_KEPT = "dedicated.mode.enable.internal.rest"
_INTERVALS_S = {
    "emit.checkpoints": 1, "sync.group.offsets": 1, "refresh.topics": 2, "refresh.groups": 2,
}  # fmt: skip
_WITHOUT_FILE = {
    "sync.group.offsets.enabled": "true", "primary.consumer.max.partition.fetch.bytes": "8192",
}  # fmt: skip
"""The offset syncs of a short run then take several fetches, like those of a long one."""
_DELAY = "scheduled.rebalance.max.delay.ms"
_WORKER = {
    "offset.flush.interval.ms": "5000", "offset.storage.partitions": "1",
    "status.storage.partitions": "1",
}  # fmt: skip
"""The user's values win."""
_RESTART = {"session.timeout.ms": "6000", "heartbeat.interval.ms": "1000", _DELAY: "1000"}
"""A restart would otherwise take minutes. Only a delay of 0, which turns it off, is kept."""


def read_properties(path: str | None) -> dict[str, str]:
    """Return a file's properties, or raise UsageError."""
    import javaproperties

    if path is None:
        return {}
    try:
        with Path(path).open("rb") as file:
            content = file.read(_MAX_BYTES + 1)
        if len(content) > _MAX_BYTES:
            raise UsageError(f"--mirror-config {path} is larger than 1 MiB.")
        properties = javaproperties.loads(content.decode("utf-8-sig"))
    except (OSError, ValueError) as error:
        raise UsageError(f"--mirror-config {path} cannot be read: {error}") from error
    return {key: value.strip() for key, value in properties.items()}


def described(spec: MirrorSpec) -> MirrorSpec:
    """Return the specification with what its file promises, or raise UsageError."""
    release = numbers(spec.release)
    if spec.config is None:
        return replace(spec, syncs_groups=release >= FIRST_GROUP_SYNC)
    given = read_properties(spec.config)
    flows = (_FLOW.fullmatch(key) for key in given if given[key].lower() == "true")
    clusters = re.split(r"\s*,\s*", given.get("clusters", ""))
    flow = next((m for m in flows if m and {m[1], m[2]} <= set(clusters) and m[1] != m[2]), None)
    if flow is None:
        raise UsageError(
            f"--mirror-config {spec.config} enables no flow between two of its clusters. It must "
            "be a file for connect-mirror-maker.sh, with lines such as `clusters = a, b` and "
            "`a->b.enabled = true`."
        )
    source, target = flow[1], flow[2]

    def value(key: str, *prefixes: str) -> str:
        keys = (f"{prefix}{key}" for prefix in (f"{source}->{target}.", *prefixes, ""))
        return next((given[each].lower() for each in keys if each in given), "")

    is_off = any(
        value(f"emit.{name}.enabled") == "false" for name in ("checkpoints", "offset-syncs")
    )
    if is_off or value("emit.checkpoints.interval.seconds").startswith("-"):
        raise UsageError(
            f"--mirror-config {spec.config} turns off offset syncs or checkpoints, so no group "
            "could fail over. Turn them on."
        )
    if value("producer.acks", f"{target}.", f"{source}->{target}.target.") == "0":
        raise UsageError(
            f"--mirror-config {spec.config} has acks=0, with which MirrorMaker learns no offset "
            "of the target, so no group could fail over. Set acks=all."
        )
    if any(given[key] for key in given if key.rpartition(".")[2] == "transforms"):
        raise UsageError(
            f"--mirror-config {spec.config} has transforms, but the run compares each copy with "
            "its record. Leave them out."
        )
    is_exactly_once = value("exactly.once.source.support", f"{target}.") == "enabled"
    if is_exactly_once and release < FIRST_EXACTLY_ONCE:
        raise UsageError(f"MirrorMaker {spec.release} has no exactly-once mode: it came with 3.5.")
    of_source = f"{source}->{target}.source.", f"{source}.", "source."
    return replace(
        spec, source=source, target=target, is_exactly_once=is_exactly_once,
        reads_committed=value("consumer.isolation.level", *of_source) == "read_committed",
        syncs_groups=value("sync.group.offsets.enabled") == "true" and release >= FIRST_GROUP_SYNC,
    )  # fmt: skip


def run_properties(
    spec: MirrorSpec, bootstrap: Mapping[str, str], topics: list[str], source_brokers: int
) -> tuple[dict[str, str], list[str]]:
    """Return the properties of a run, and the user's keys that it has replaced or left out.

    `bootstrap` is by alias.
    """
    given = read_properties(spec.config) or _WITHOUT_FILE
    flow, back = f"{spec.source}->{spec.target}", f"{spec.target}->{spec.source}"
    copies = str(min(3, spec.brokers, source_brokers))
    kept = {key: text for key, text in given.items() if key == _KEPT or not _REPLACED.search(key)}
    stores = (
        "", "checkpoints.topic.", "heartbeats.topic.", "offset-syncs.topic.", "offset.storage.",
        "status.storage.", "config.storage.",
    )  # fmt: skip
    restart = {
        f"{alias}.{key}": "0" if given.get(f"{alias}.{key}", given.get(key)) == "0" else text
        for alias in bootstrap
        for key, text in _RESTART.items()
    }
    own = restart | {
        "clusters": f"{spec.source}, {spec.target}",
        **{f"{alias}.bootstrap.servers": servers for alias, servers in bootstrap.items()},
        **{f"{alias}.listeners": "http://127.0.0.1:0" for alias in bootstrap},
        "listeners": "http://127.0.0.1:0",
        f"{flow}.enabled": "true",
        f"{back}.enabled": "false",
        f"{back}.emit.heartbeats.enabled": "false",
        f"{flow}.topics": ",".join(map(re.escape, topics)),
        **{f"{flow}.{name}.interval.seconds": str(s) for name, s in _INTERVALS_S.items()},
        **{f"{store}replication.factor": copies for store in stores},
    }
    workers = {
        f"{alias}.{key}": given.get(key, text)
        for alias in bootstrap
        for key, text in _WORKER.items()
    }
    changed = [key for key in given if key not in kept or own.get(key, given[key]) != given[key]]
    changed += [key for key in kept if key in _RESTART or f"{flow}.{key}" in own]
    return workers | kept | own, changed

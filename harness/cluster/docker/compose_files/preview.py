"""Describe what a run would do with a Compose file, without the Docker engine."""

import os
from collections.abc import Sequence
from functools import partial

from harness.cluster.docker.compose_files.adapt import adapt_compose_file, adapt_services
from harness.cluster.docker.compose_files.mounts import Copy, UserStorage
from harness.cluster.docker.compose_files.read import ComposeFile
from harness.cluster.docker.topology import labels, render
from harness.core.deployment.spec import ClusterSpec


def planned_changes(file: ComposeFile) -> list[str]:
    """Return the messages that a run prints while it adapts the file."""
    changes: list[str] = []
    adapt = partial(adapt_compose_file, file, {node.service: {} for node in file.nodes})
    if file.replaced:
        built_in = render(
            ClusterSpec(), run="preview", owner="preview", image="broker", agent_image="agent"
        )
        adapt = partial(adapt_services, file, built_in)
    adapt(
        labels=labels("preview", "preview"),
        agent_image="agent",
        make_copies=_planned_copies,
        say=changes.append,
    )
    return changes


def _planned_copies(sources: Sequence[UserStorage]) -> dict[UserStorage, Copy]:
    return {
        source: Copy(volume="copy", root="/", content="without-data")
        if source.kind == "volume" or os.path.isdir(source.name)
        else Copy(
            volume="copy", root="/", content="all" if os.path.lexists(source.name) else "empty"
        )
        for source in sources
    }

"""Copies segments from Kafka's `LocalTieredStorage`, a directory that all brokers share."""

import re
from pathlib import Path

from harness.cluster.agent import Agent
from harness.cluster.node import REMOTE_STORAGE
from harness.core.support.grouping import by_key
from harness.journals.topic_cleanup import REMOTE_SEGMENTS

_LAST_SEGMENTS = 3
"""Successive leaders upload overlapping segments, so the last to begin may not end last."""


def copy_remote_segments(agent: Agent, pid: int, topic: str, folder: Path) -> None:
    """Copy each partition's last segments, which show how far its log has been uploaded.

    `pid` is that of any broker's container.
    """
    root = f"/proc/{pid}/root{REMOTE_STORAGE}"
    # find exits with 1 if a segment is deleted meanwhile.
    command = ["find", f"{root}/", "-name", "*.log", "-printf", "%P\\n"]
    listing = b"".join(agent.stream(command, may_end_in={0, 1})).decode()
    # <topic>-<partition>-<topic id>/<base offset>-<segment id>.log
    pattern = rf"^(.*/{re.escape(topic)}-(\d+)-[\w-]{{22}}/(\d{{20}}-[\w-]+\.log))$"
    found = re.findall(pattern, listing, re.MULTILINE)
    (folder / REMOTE_SEGMENTS).mkdir(parents=True, exist_ok=True)
    for partition, segments in by_key(sorted(found), lambda match: match[1]).items():
        target = folder / REMOTE_SEGMENTS / f"{topic}-{partition}"
        target.mkdir(exist_ok=True)
        for path, _, name in segments[-_LAST_SEGMENTS:]:
            (target / name).write_bytes(agent.read(pid, f"{REMOTE_STORAGE}/{path}"))

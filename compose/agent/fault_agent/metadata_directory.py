"""Give a stopped KRaft node a metadata directory like one that has just been formatted."""

import re
import shutil

from fault_agent import AgentError
from fault_agent.processes import jvm_of, path_inside, require_container
from fault_agent.registry import Response, command

_LOG = "__cluster_metadata-0"
_DIRECTORY_ID = re.compile(r"^directory\.id=.*$", re.MULTILINE)


@command
def replace_metadata(container_pid: int, folder: str, directory_id: str) -> Response:
    """Change the directory's id, and then delete its log. A voter never forgets under one id."""
    require_container(container_pid)
    if not re.fullmatch(r"[\w-]{22}", directory_id):
        raise AgentError(f"{directory_id!r} is not a directory id.")
    if jvm_of(container_pid) is not None:
        raise AgentError("The metadata directory cannot be replaced while the JVM runs.")
    directory = path_inside(container_pid, folder)
    if [path.name for path in directory.iterdir() if path.is_dir()] != [_LOG]:
        raise AgentError(f"{folder} does not hold the metadata log alone.")
    properties = directory / "meta.properties"
    text = properties.read_text(encoding="utf-8")
    properties.write_text(_DIRECTORY_ID.sub(f"directory.id={directory_id}", text), encoding="utf-8")
    shutil.rmtree(directory / _LOG)
    return {"directory_id": directory_id}

"""Rewrite a user's Compose document so that no service can reach the user's files.

Nothing here depends on where a broker keeps its logs. Every host path and external volume is
replaced by a copy in a volume of the run, whichever service mounts it. Read-only mounts are
replaced too: a broker cannot start on a read-only log directory, a socket accepts connections on a
read-only mount, and before Docker 25 the mounts below a read-only directory stay writable.
"""

import stat
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Literal

from harness.core.support.progress import Say

Document = dict[str, Any]
"""A Compose document, or a part of one, as `docker compose config` prints it."""

_HOST_CAPABILITIES = frozenset({"ALL", "SYS_ADMIN", "SYS_MODULE", "SYS_RAWIO", "DAC_READ_SEARCH"})
"""With these a container can mount a disk, or open files outside its mounts."""
_HOST_ACCESS = ("privileged", "devices", "device_cgroup_rules", "use_api_socket")


@dataclass(frozen=True, slots=True, order=True)
class UserStorage:
    """A user's host path (`bind`) or named Docker volume."""

    kind: Literal["bind", "volume"]
    name: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Copy:
    """The run's replacement for a `UserStorage`.

    Attributes:
        root: the path of the run's `volume` on the engine's host.
        host_path: the copy's path there if it is only part of the volume, otherwise None.
        content: `empty` if the source does not exist, `too-large` if it exceeds the limits and
            nothing was copied, `without-data` if Kafka and ZooKeeper data was left out.
    """

    volume: str
    root: str
    host_path: str | None = None
    content: Literal["all", "without-data", "empty", "too-large"] = "all"


MakeCopies = Callable[[Sequence[UserStorage]], Mapping[UserStorage, Copy]]

_REPLACEMENTS = {
    "all": "a copy in a volume of the run",
    "without-data": "a copy without its Kafka and ZooKeeper data, in a volume of the run",
    "empty": "an empty volume of the run, because it does not exist",
    "too-large": "empty storage of the run, because it exceeds 1 GiB or 50,000 files",
}


def isolate_storage(
    document: Document, *, make_copies: MakeCopies, labels: Mapping[str, str], say: Say
) -> None:
    """Change a document in place so that its services mount only storage that the run creates.

    The document must have passed `read_compose_file`. Each change is logged through `say`.
    """
    for name, service in document["services"].items():
        _remove_host_access(name, service, say)
        _remove_special_mounts(name, service, document, say)
    mounts = list(_mounts_of_user_storage(document))
    files = list(_files_of_user(document))
    users: dict[UserStorage, list[str]] = {}
    for name, _, source in (*mounts, *files):
        users.setdefault(source, []).append(name)
    copies = make_copies(list(users)) if users else {}
    document["volumes"] = dict(_run_volumes(document, labels, say))
    for _, mount, source in mounts:
        _mount_copy(document, mount, source, copies[source])
    for _, definition, source in files:
        definition["file"] = escape(copies[source].host_path or copies[source].root)
    for source, names in users.items():
        what = source.name if source.kind == "bind" else f"The volume {source.name}"
        say(
            f"{what} is not mounted in {', '.join(dict.fromkeys(names))}: "
            f"it is replaced by {_REPLACEMENTS[copies[source].content]}."
        )


def escape(text: str) -> str:
    """Protect a value from Compose's variable interpolation."""
    return text.replace("$", "$$")


def _unescape(text: str) -> str:
    return text.replace("$$", "$")


def _remove_host_access(name: str, service: Document, say: Say) -> None:
    """Remove the settings that give a container the host's files without a mount."""
    removed = [key for key in _HOST_ACCESS if service.pop(key, None)]
    for key in ("pid", "ipc", "cgroup"):
        if str(service.get(key)).partition(":")[0] in ("host", "container"):
            removed.append(f"{key}: {service.pop(key)}")
    for capability in list(service.get("cap_add") or []):
        if capability.upper().removeprefix("CAP_") in _HOST_CAPABILITIES:
            service["cap_add"].remove(capability)
            removed.append(f"cap_add: {capability}")
    for key in ("post_start", "pre_stop"):
        removed += [
            f"{key}: privileged" for hook in service.get(key) or [] if hook.pop("privileged", None)
        ]
    for setting in removed:
        say(f"`{setting}` is removed from {name}: it gives access to the host's files.")


def _remove_special_mounts(name: str, service: Document, document: Document, say: Say) -> None:
    for mount in list(service.get("volumes") or []):
        source = _source_of(mount, document)
        if source and source.kind == "bind" and _is_special(Path(source.name)):
            service["volumes"].remove(mount)
            say(
                f"{source.name} is not mounted in {name}: "
                "a socket, device or system directory cannot be copied."
            )


def _is_special(path: Path) -> bool:
    try:
        path = path.resolve()
        mode = path.stat().st_mode
    except (OSError, RuntimeError):
        # Missing, or readable only by root. Copying never passes on a special file either.
        return False
    is_system = path in map(Path, ("/", "/dev")) or any(map(path.is_relative_to, ("/proc", "/sys")))
    return is_system or not (stat.S_ISREG(mode) or stat.S_ISDIR(mode))


def _mounts_of_user_storage(document: Document) -> Iterator[tuple[str, Document, UserStorage]]:
    for name, service in document["services"].items():
        for mount in service.get("volumes") or []:
            if source := _source_of(mount, document):
                yield name, mount, source


def _files_of_user(document: Document) -> Iterator[tuple[str, Document, UserStorage]]:
    """Yield the configs and secrets that have a `file`, which Compose would mount."""
    for kind in ("configs", "secrets"):
        for name, definition in (document.get(kind) or {}).items():
            if path := _unescape(definition.get("file") or ""):
                yield f"{kind}.{name}", definition, UserStorage("bind", path)


def _source_of(mount: Document, document: Document) -> UserStorage | None:
    """Return the user's storage behind a mount, or None if Compose creates the storage."""
    if mount["type"] == "bind":
        return UserStorage("bind", _unescape(mount["source"]))
    if mount["type"] != "volume" or not mount.get("source"):
        return None
    definition = (document.get("volumes") or {}).get(mount["source"]) or {}
    if definition.get("external"):
        return UserStorage("volume", definition.get("name") or mount["source"])
    device = _bound_device(definition)
    subpath = (mount.get("volume") or {}).get("subpath", "")
    return UserStorage("bind", _unescape(str(Path(device) / subpath))) if device else None


def _bound_device(definition: Document) -> str | None:
    options = definition.get("driver_opts") or {}
    is_bind = {"bind", "rbind"} & {flag.strip() for flag in str(options.get("o")).split(",")}
    device = str(options.get("device"))
    return device if is_bind and device.startswith("/") else None


def _run_volumes(
    document: Document, labels: Mapping[str, str], say: Say
) -> Iterator[tuple[str, Document]]:
    """Yield the volumes that Compose creates: local and labelled, with no other setting kept."""
    for name, given in (document.get("volumes") or {}).items():
        definition = given or {}
        if definition.get("external") or _bound_device(definition):
            continue
        default_name = f"{document['name']}_{name}"
        if definition.get("driver_opts") or definition.get("driver", "local") != "local":
            say(f"The volume {name} is replaced by an empty local one: its driver is not used.")
        elif definition.get("name", default_name) != default_name:
            say(f"The volume {definition['name']} is replaced by an empty volume of the run.")
        yield name, {"labels": dict(labels)}


def _mount_copy(document: Document, mount: Document, source: UserStorage, copy: Copy) -> None:
    keys = ("target", "read_only", "volume") if source.kind == "volume" else ("target", "read_only")
    kept = {key: mount[key] for key in keys if key in mount}
    mount.clear()
    if copy.host_path:
        mount.update(type="bind", source=escape(copy.host_path), **kept)
    else:
        mount.update(type="volume", source=copy.volume, **kept)
        document["volumes"][copy.volume] = {"name": copy.volume, "external": True}

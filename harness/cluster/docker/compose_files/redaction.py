"""Find the secrets of a Compose document, and remove them from the copy that a run stores."""

import re
import shlex
from collections.abc import Collection, Mapping
from typing import Any

from harness.cluster.docker.compose_files.broker_config import start_overrides
from harness.cluster.docker.compose_files.services import Service, command_of
from harness.core.secrets.masking import DISTINCT_CHARS, Masks
from harness.core.secrets.passwords import is_secret_name, without_passwords
from harness.core.secrets.settings import is_harmless

HIDDEN = "(hidden: a secret)"

_SECRET = re.compile(r"(?i)passw|secret|jaas|token|credential|private|ssl_key|ssl\.key")
"""Names of labels and other keys of a Compose file whose values must not be stored."""
_LOGIN = re.compile(r"LoginModule|PRIVATE KEY|(?i:password|secret)\s*=")
"""Matches credentials in a value, whatever the setting is called."""
_NODE_SETTING = re.compile(r"KAFKA_|ZOO(KEEPER)?_|(CLUSTER|NODE|BROKER)_ID$")
"""A node's other variables may come from an env_file that it shares with a program."""
_RUN_VARIABLE = "KC_RUN"
_FREE_TEXT = ("command", "entrypoint", "healthcheck", "labels", "post_start", "pre_stop")
_VALUES = ("args", "content", "dockerfile_inline", "options")
"""Build arguments, inline files and the options of log drivers."""


def private_variables(service: Service, *, is_node: bool) -> dict[str, str]:
    """Return the variables whose values a run must not store: all but a node's harmless ones."""
    return {
        name: str(value).replace("$$", "$")
        for name, value in (service.get("environment") or {}).items()
        if value and not (is_node and _is_harmless_variable(name))
    }


def _is_harmless_variable(name: str) -> bool:
    return name == _RUN_VARIABLE or bool(_NODE_SETTING.match(name) and is_harmless(name))


def private_properties(properties: Mapping[str, str]) -> dict[str, str]:
    """Return the properties of a node whose values a run must not store."""
    return {key: value for key, value in properties.items() if value and not is_harmless(key)}


def add_secrets(masks: Masks, document: Mapping[str, Any], nodes: Collection[str]) -> None:
    """Add the services' private variables, and the passwords in their commands."""
    for name, service in document["services"].items():
        masks.add_environment(private_variables(service, is_node=name in nodes))
        masks.add_environment(private_properties(start_overrides(service)))
        for words in (command_of(service), (service.get("healthcheck") or {}).get("test") or []):
            scripts = [word for word in words if " " in word]
            arguments = shlex.join(word for word in words if word not in scripts)
            for text in (arguments, *scripts):
                masks.add_passwords_in(text.replace("$$", "$"))


def without_variables(log: bytes, variables: Collection[tuple[str, str]]) -> bytes:
    """Mask `NAME=value` in a node's log, where images, plugins and the JVM print their settings.

    The verifier reads the log, so a value on its own is masked only if no setting can equal it.
    """
    for name, value in variables:
        for sign in ("=", " = ", ": ") if value.encode() in log else ():
            log = log.replace(f"{name}{sign}{value}".encode(), f"{name}{sign}{{hidden}}".encode())
        if is_secret_name(name) and len(value) >= 2 * DISTINCT_CHARS:
            log = log.replace(value.encode(), b"{hidden}")
    return log


def without_secrets(
    document: Mapping[str, Any],
    nodes: Collection[str],
    substituted: Mapping[str, str] | None = None,
) -> dict[str, Any]:
    """Return a copy without private variables, passwords, inline files and `x-` values.

    `substituted` secrets are masked in commands, and elsewhere if no setting can equal them.
    """
    masks, anywhere, secrets = Masks(), Masks(), substituted or {}
    add_secrets(masks, document, nodes)
    masks.add_environment(secrets)
    anywhere.add_environment({n: v for n, v in secrets.items() if len(v) >= 2 * DISTINCT_CHARS})

    def redact(part: Any, path: tuple[str, ...]) -> Any:  # noqa: ANN401 (any part of a document)
        if isinstance(part, Mapping):
            return {key: redact(value, (*path, str(key))) for key, value in part.items()}
        if isinstance(part, list):
            return [redact(each, (*path, "")) for each in part]
        # The second key is the name of a service, a network or the like.
        if part and any(key.startswith("x-") or key in _VALUES for key in (path[0], *path[2:])):
            return HIDDEN
        if not part or not isinstance(part, str):
            return part
        if _SECRET.search(path[-1]) or is_secret_name(path[-1]) or _LOGIN.search(part):
            return HIDDEN
        is_free = set(path[2:3]) & set(_FREE_TEXT) and not path[-1].startswith("kafka-chaos")
        masked = (masks if is_free else anywhere).apply(plain := part.replace("$$", "$"))
        return without_passwords(part if masked == plain else masked)

    shown: dict[str, Any] = redact(document, ())
    for name, service in document["services"].items():
        for variable in private_variables(service, is_node=name in nodes):
            shown["services"][name]["environment"][variable] = HIDDEN
    return shown

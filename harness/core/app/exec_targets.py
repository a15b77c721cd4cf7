"""The containers in which a user's shell command runs something."""

import re

_WITH_VALUE = "-[euwf]|--(?:env|env-file|user|workdir|index|file|profile|project-directory)"
_OPTIONS = rf"""(?>(?:\s+(?:(?:{_WITH_VALUE})\s+(?>(?:'[^']*'|"[^"]*"|\S)+)|-\S+))*)"""
_EXEC = re.compile(rf"\bdocker([ -]compose)?{_OPTIONS}\s+exec{_OPTIONS}\s+(\w[\w.-]*)\s")
_OTHER_PROJECT = re.compile(
    r"COMPOSE_PROJECT_NAME=|compose\b[^|;&]*\s(-p|--project-name)\b.*\bexec\b"
)


def exec_targets(command: str, *, only_services: bool = False) -> list[str]:
    """Return the services of `docker compose exec`, and the containers of `docker exec`."""
    if _OTHER_PROJECT.search(command):
        return []
    return [name for is_service, name in _EXEC.findall(command) if is_service or not only_services]

"""Recognises a shell command that only asks a daemon or another machine to run a program."""

import re
import shlex
from pathlib import PurePath

_CONTAINER_VERBS = frozenset({"run", "start", "restart", "exec", "up", "attach", "logs", "wait"})
_VERBS = {
    **dict.fromkeys(
        ("docker", "docker-compose", "podman", "podman-compose", "nerdctl"), _CONTAINER_VERBS
    ),
    "kubectl": _CONTAINER_VERBS | {"apply"},
    "systemctl": frozenset({"start", "restart"}),
    "supervisorctl": frozenset({"start", "restart"}),
}
_WRAPPER = re.compile(r"sudo|doas|exec|env|nice|nohup|time|timeout|stdbuf|command|[\d.]+[smh]?")
_SETTING = re.compile(r"-.*|\w+=.*", re.DOTALL)
_SHELLS = ("sh", "bash", "dash", "zsh")


def launcher_in(command: str) -> str | None:
    """Return the launcher that a command ends in, such as "docker run".

    An earlier command of a list may start a database, so only the last one counts.
    """
    lines = command.replace("\\\n", " ").strip().rstrip(";&").replace("\n", " ; ")
    lexer = shlex.shlex(lines, posix=True, punctuation_chars=";&|<>")
    lexer.whitespace_split = True
    words: list[str] = []
    try:
        for word in lexer:
            words = [] if word in (";", "&&", "&") else [*words, word]
    except ValueError:
        return None
    names = [PurePath(word).name for word in words]
    for index, (word, name) in enumerate(zip(words, names, strict=True)):
        if _SETTING.fullmatch(word) or _WRAPPER.fullmatch(name):
            continue
        rest = words[index + 1 :]
        if name in _SHELLS and len(rest) > 1 and re.fullmatch(r"-\w*c", rest[0]):
            return launcher_in(rest[1])
        verb = next((each for each in rest if each in _VERBS.get(name, ())), None)
        return verb and f"{name}{' compose' * ('compose' in rest[: rest.index(verb)])} {verb}"
    return None

"""Recognises the parts of a shell command that run outside of its own tree of processes."""

import os
import re
import shlex
import shutil
import stat
from collections.abc import Iterator
from itertools import pairwise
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
_REMOTE = ("ssh", "systemd-run")
"""They run their arguments elsewhere, without a verb."""
_BEFORE_PROGRAM = re.compile(r"!|\{|if|then|else|while|until|do|xargs")


def launcher_in(command: str) -> str | None:
    """Return the launcher that a command ends in, such as "docker run".

    An earlier command of a list may start a database, so only the last one counts.
    """
    *_, last = [], *_parts(command, separators=(";", "&&", "&"))
    call = _call_in(last)
    if script := _script_of(call):
        return launcher_in(script)
    return _launcher_of(call)


def launchers_in(command: str) -> list[str]:
    """Return all launchers of a command, and the programs that reach another machine."""
    calls = (_call_in(words) for words in _simple_commands(command))
    names = (
        PurePath(call[0]).name if PurePath(call[0]).name in _REMOTE else _launcher_of(call)
        for call in filter(None, calls)
    )
    return list(dict.fromkeys(filter(None, names)))


def privileged_in(command: str) -> str | None:
    """Return a program of the command that gains privileges, which a seccomp filter prevents."""
    if os.geteuid() == 0:
        return None
    for words in _simple_commands(command):
        wrappers = len(words) - len(_call_in(words))
        for path in filter(None, map(shutil.which, words[: wrappers + 1])):
            # Snaps and rootless Podman start a helper that does.
            has_helper = path.startswith("/snap/") or PurePath(path).name.startswith("podman")
            if has_helper or os.stat(path).st_mode & stat.S_ISUID:
                return PurePath(path).name
    return None


def _parts(command: str, separators: tuple[str, ...]) -> list[list[str]]:
    """Return the words between the separators; nothing if the command has an open quote."""
    lines = command.replace("\\\n", " ").strip().rstrip(";&").replace("\n", " ; ")
    lexer = shlex.shlex(lines, posix=True, punctuation_chars=True)
    lexer.whitespace_split = True
    parts: list[list[str]] = [[]]
    try:
        for word in lexer:
            if word in separators:
                parts.append([])
            else:
                parts[-1].append(word)
    except ValueError:
        return []
    return parts


def _simple_commands(command: str) -> Iterator[list[str]]:
    """Yield the words of each simple command, including those in the script of a shell."""
    for words in _parts(command, separators=(";", "&&", "&", "|", "||", "(", ")")):
        yield words
        if script := _script_of(_call_in(words)):
            yield from _simple_commands(script)


def _call_in(words: list[str]) -> list[str]:
    """Return the program and its arguments, without variables and wrappers such as `env`."""
    for index, word in enumerate(words):
        is_wrapper = _WRAPPER.fullmatch(PurePath(word).name) or _BEFORE_PROGRAM.fullmatch(word)
        if not (is_wrapper or _SETTING.fullmatch(word)):
            return words[index:]
    return []


def _script_of(call: list[str]) -> str | None:
    if call and PurePath(call[0]).name in _SHELLS:
        for option, script in pairwise(call):
            if re.fullmatch(r"-\w*c", option):
                return script
    return None


def _launcher_of(call: list[str]) -> str | None:
    name, rest = PurePath(call[0]).name if call else "", call[1:]
    verb = next((each for each in rest if each in _VERBS.get(name, ())), None)
    return verb and f"{name}{' compose' * ('compose' in rest[: rest.index(verb)])} {verb}"

"""Recognises the parts of a shell command that run outside of its own tree of processes."""

import os
import re
import shlex
import shutil
import stat
from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import pairwise
from pathlib import PurePath

_CONTAINER_VERBS = frozenset({"run", "start", "restart", "exec", "up", "attach", "logs", "wait"})
_VERBS = {
    **dict.fromkeys(
        ("docker", "docker-compose", "podman", "podman-compose", "nerdctl"), _CONTAINER_VERBS
    ),
    **dict.fromkeys(("kubectl", "oc"), _CONTAINER_VERBS | {"apply", "rsh"}),
    "systemctl": frozenset({"start", "restart"}),
    "supervisorctl": frozenset({"start", "restart"}),
}
_WRAPPER = re.compile(r"sudo|doas|exec|env|nice|nohup|time|timeout|stdbuf|command|[\d.]+[smh]?")
_SETTING = re.compile(r"-.*|\w+=.*", re.DOTALL)
_SHELLS = ("sh", "bash", "dash", "zsh")
_ELSEWHERE = frozenset({"ssh", "systemd-run", "mvnd", "sbtn", "pm2", "tmux", "screen"})
"""They have another machine or a daemon run their arguments, without a verb."""
_HARMLESS_VERBS = ("logs", "wait")
_COMMENT = re.compile(r"(?m)^\s*#.*$")
_OPERATOR = re.compile(r"[;&|()]+")
_SUBSTITUTION = re.compile(r"(?:\$\(|`)(.*)", re.DOTALL)
_BEFORE_PROGRAM = re.compile(r"!|\{|if|then|else|while|until|do|xargs")


def launcher_in(command: str) -> str | None:
    """Return the launcher that a command ends in, such as "docker run".

    An earlier command of a list may start a database, so only the last one counts.
    """
    *_, last = [], *_parts(command, lambda word: word in (";", "&&", "&"))
    call = _call_in(last)
    if script := _script_of(call):
        return launcher_in(script)
    return _launcher_of(call)


def launchers_in(command: str) -> list[str]:
    """Return each part of a command that has something else start a process.

    Any word may begin one, because wrappers such as `uv run` and `sshpass` are countless.
    """
    calls = (words[index:] for words in _simple_commands(command) for index in range(len(words)))
    return list(dict.fromkeys(filter(None, map(remote_start_of, calls))))


def remote_start_of(call: list[str]) -> str | None:
    """Return the name of a call, such as "ssh", if it has something else start a process."""
    if len(call) > 1 and PurePath(call[0]).name in _ELSEWHERE:
        return PurePath(call[0]).name
    launcher = _launcher_of(call)
    return None if launcher and launcher.endswith(_HARMLESS_VERBS) else launcher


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


def _parts(command: str, is_separator: Callable[[str], object]) -> list[list[str]]:
    """Return the words between the separators, up to any quote that stays open."""
    lines = _COMMENT.sub("", command).replace("\\\n", " ").strip().rstrip(";&")
    lexer = shlex.shlex(lines.replace("\n", "\n ; "), posix=True, punctuation_chars=True)
    lexer.whitespace_split = True
    parts: list[list[str]] = [[]]
    # The text of a here-document may have one.
    with suppress(ValueError):
        for word in lexer:
            if is_separator(word):
                parts.append([])
            else:
                parts[-1].append(word)
    return parts


def _simple_commands(command: str) -> Iterator[list[str]]:
    """Yield the words of each simple command, including those in scripts and substitutions."""
    for words in _parts(command, _OPERATOR.fullmatch):
        yield words
        scripts = [_script_of(words[index:]) for index in range(len(words))]
        scripts += [match[1] for match in map(_SUBSTITUTION.search, words) if match]
        for script in filter(None, scripts):
            yield from _simple_commands(script.replace("`", ";"))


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

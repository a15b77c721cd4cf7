"""Recognise passwords, tokens and keys in commands, URLs and the names of variables."""

import re
from collections.abc import Sequence
from functools import lru_cache

Spans = Sequence[tuple[int, int]]

_NAME = (
    r"(?:pass(?:word|wd|phrase)|(?<![a-z])(?:db|pg|ssh)?pass|pwd|(?<![a-z])pw|secret|token"
    r"|credentials?|(?<![a-z])auth|user[._-]info"
    r"|(?:api|access|secret|private|account|license|signing|encryption|master)[._-]?key"
    r"|(?<!partition)(?<!sort)(?<!primary)(?<!routing)(?<!message)(?<!record)(?-i:_KEY))\d*"
)
"""How the name of a secret ends. `--password-file` and `TOKEN_URL` name none."""
_QUOTED = r"""'[^']*'|"(?:\\.|[^"\\])*\""""
_PLAIN = r"""\\[^"]|[^\s'"\\;&|<>()`]"""
# A quote that is followed by a space closes a string around the whole setting.
_WORD = rf"""(?P<secret>\\"[^"]*\\"|(?:(?!['"](?:\s|$))(?:{_QUOTED})|{_PLAIN})+)"""
_ARGUMENTS = r"\b[^|;&\n]*?\s"
_PATTERNS = (
    r"""://[^\s/:@'"]*:(?P<secret>[^\s/]+|(?!\d+/)[^\s@'"]+)@""",
    r"""://(?P<secret>[\w-]{20,})@""",
    r"""\w:(?P<secret>[^\s'"]+)@(?:tcp|unix)\(""",
    r"""hooks\.slack\.com/services/(?P<secret>[\w/]+)""",
    rf"(?i:{_NAME})(?:=| = ){_WORD}",
    rf"(?<![\w-])--?[\w.-]*?(?i:{_NAME})(?<!no-password)(?<!no-auth)[ \t]+(?!-){_WORD}",
    rf"""(?i:{_NAME})\\?["']\s*:\s*\\?["'](?P<secret>[^"']*[^"'\\])""",
    rf"""["'][\w-]*?(?i:(?:authorization|cookie|{_NAME}):\s*+(?>(?:(?:bearer|basic|token) )?))"""
    r"""(?P<secret>[^"']*[^"'\\])""",
    r"(?i:\b(?:password|identified by)) '(?P<secret>[^']+)'",
    rf"--(?:requirepass|masterauth|oauth2-bearer)\s+{_WORD}",
    rf"\b(?:mysql|mariadb)\w*{_ARGUMENTS}-p{_WORD}",
    rf"\b(?:mongo(?:sh|export|import|dump)?|cqlsh|cypher-shell|login){_ARGUMENTS}-p\s*{_WORD}",
    rf"\bsshpass\s+-p\s*{_WORD}",
    rf"\b(?:redis|valkey)-cli{_ARGUMENTS}-a\s+{_WORD}",
    rf"\b(?:sqlcmd|bcp|mosquitto_[ps]ub|ipmitool){_ARGUMENTS}-P\s*{_WORD}",
    rf"""\bsqlplus{_ARGUMENTS}['"]?\w+/(?P<secret>[^\s@]+)@""",
    rf"""\b(?:curl|http){_ARGUMENTS}(?:-[a-zA-Z]*u|-a|--user)[\s=]*[^\s:'"]*:{_WORD}""",
    rf"""\b(?:curl|http){_ARGUMENTS}(?:-[a-zA-Z]*u|-a|--user)[\s=]*(['"])[^:'"]*:(?P<secret>.+?)\1""",
)
_NO_LITERAL = re.compile(
    r"""\\?"?(?:\$\w+|\$\{\w+\}|\$|\$\(.*|true|false|…\W*|\{hidden[^}]*\}|)\\?"?|''"""
)


def is_secret_name(name: str) -> bool:
    """Return whether a variable or setting with this name holds a secret."""
    return name not in ("PWD", "OLDPWD") and re.search(rf"(?i){_NAME}$", name) is not None


@lru_cache(maxsize=1024)
def password_spans(text: str) -> Spans:
    """Return the disjoint ranges of literal passwords with their quotes, in order."""
    matches = (match for pattern in _PATTERNS for match in re.finditer(pattern, text))
    literal = (each.span("secret") for each in matches if not _NO_LITERAL.fullmatch(each["secret"]))
    spans: list[tuple[int, int]] = []
    for start, end in sorted(literal):
        if spans and start <= spans[-1][1]:
            spans[-1] = spans[-1][0], max(end, spans[-1][1])
        else:
            spans.append((start, end))
    return spans


def without_passwords(text: str, spans: Spans | None = None) -> str:
    """Return a text for display, from which the passwords cannot be restored."""
    for start, end in reversed(password_spans(text) if spans is None else spans):
        text = f"{text[:start]}{{hidden}}{text[end:]}"
    return text

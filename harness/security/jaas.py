"""Read and write the `sasl.jaas.config` of PLAIN, SCRAM and OAUTHBEARER clients.

Source: Kafka's JaasConfig, which reads the value with java.io.StreamTokenizer.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

_TOKEN = re.compile(
    r"""(?P<skip>\s+|//[^\n]*|/\*.*?\*/)"""
    r"""|"(?P<double>(?:[^"\\]|\\.)*)"|'(?P<single>(?:[^'\\]|\\.)*)'"""
    r"""|(?P<sign>[=;])|(?P<word>[^\s=;"']+)""",
    re.DOTALL,
)
_ESCAPE = re.compile(r"\\([0-3][0-7]{2}|[0-7]{1,2}|.)", re.DOTALL)
_CONTROL_CHARACTERS = dict(zip("abfnrtv", "\a\b\f\n\r\t\v", strict=True))
_FLAGS = ("required", "requisite", "sufficient", "optional")


@dataclass(frozen=True, slots=True)
class Login:
    """A login module's class name, without its package, and its options."""

    module: str
    options: dict[str, str] = field(repr=False)


def parse_login(text: str) -> Login:
    """Parse one login module, or raise ValueError with a reason that quotes no secret."""
    tokens = _tokens(text)
    if tokens[-1:] == [("sign", ";")]:
        tokens.pop()
    if ("sign", ";") in tokens:
        raise ValueError("has text after its semicolon; a client takes one login module")
    values = [value for _, value in tokens]
    if len(values) < 2 or values[1].lower() not in _FLAGS:
        raise ValueError("must start with a login module and `required`")
    count = (len(tokens) - 2) // 3
    if [kind for kind, _ in tokens[2:]] != ["text", "sign", "text"] * count:
        raise ValueError('must give each option as name="value"')
    options = dict(zip(values[2::3], values[4::3], strict=True))
    return Login(values[0].rpartition(".")[2], options)


def format_login(mechanism: str, username: str, password: str) -> str:
    """Return the `sasl.jaas.config` for a PLAIN or SCRAM user."""
    module = "plain.Plain" if mechanism == "PLAIN" else "scram.Scram"
    return format_module(module, {"username": username, "password": password})


def format_module(module: str, options: Mapping[str, str]) -> str:
    """Return the `sasl.jaas.config` for one of Kafka's login modules, such as `plain.Plain`."""
    text = " ".join(f"{name}={_quoted(value)}" for name, value in options.items())
    return f"org.apache.kafka.common.security.{module}LoginModule required {text};"


def _tokens(text: str) -> list[tuple[str, str]]:
    tokens: list[tuple[str, str]] = []
    position = 0
    while position < len(text):
        match = _TOKEN.match(text, position)
        if match is None:
            raise ValueError("has a quote that is not closed")
        position, kind = match.end(), str(match.lastgroup)
        if kind in ("double", "single"):
            tokens.append(("text", _ESCAPE.sub(_unescaped, match[kind])))
        elif kind != "skip":
            tokens.append(("sign" if kind == "sign" else "text", match[kind]))
    return tokens


def _unescaped(match: re.Match[str]) -> str:
    if match[1][0] in "01234567":
        return chr(int(match[1], 8))
    return _CONTROL_CHARACTERS.get(match[1], match[1])


def _quoted(text: str) -> str:
    escapes = {"\\": "\\\\", '"': '\\"', "\n": "\\n", "\r": "\\r"}
    return f'"{text.translate(str.maketrans(escapes))}"'

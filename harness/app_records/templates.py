"""The templates of a program's inputs: their placeholders, and how runs store them."""

import base64
import pickle
import re
import sys
from collections import Counter
from collections.abc import Callable, Mapping
from datetime import UTC, datetime, timedelta
from pathlib import Path

from harness.app_records.draws import DRAW, drawn
from harness.app_records.numbers import NUMBER_FORMS
from harness.core.app.model import id_of, uuid_of, values_of_ids
from harness.core.errors import UsageError
from harness.core.secrets.commands import hide_passwords, with_passwords
from harness.core.secrets.masking import DISTINCT_CHARS, MASKS
from harness.core.secrets.passwords import is_secret_name, password_spans
from harness.core.support.input_limits import read_limited
from harness.core.support.user_text import text_of

SAMPLE_RUN = "0123456789abcdef"
ID_FORMS = ("id", "uuid", *NUMBER_FORMS)
EVENT_TIMES = ("event_time", "event_time_ms")
PLACEHOLDERS = (*ID_FORMS, "key", "now", "now_ms", *EVENT_TIMES)
LIKE_JSON = re.compile(
    r"""[\s\[]*(?:\{+\s*(?:\\?["'“]|(?!int:|choice:|\w+:%)\w+\s*:|/[/*])|\[\s*")"""
)

_MAX_BYTES = 900_000
"""Below Kafka's default max.message.bytes."""
_MIN_SECRET_CHARS = 4
_PICKLED = "pickled function:"
_FORMATTED = r'(?:now|event_time):[^{}"\n]*?%[^{}"\n]*?'
_NAMES = "|".join((*PLACEHOLDERS, DRAW, _FORMATTED))
_KNOWN = re.compile(rf"\{{\{{ *({_NAMES}) *\}}\}}|\{{({_NAMES})\}}")
_ANY = re.compile(r"""\{(?!KC_SECRET_) *[A-Za-z_$][\w.$-]*(?:\([^(){}]*\)|[:!|][^{}"\n]*)? *\}""")
_SECRET_HEADER = re.compile(
    r"(?i)(authorization|authentication|cookie|jwt|(auth|app|application|client|functions"
    r"|subscription)[._-]?key|session[._-]?id)$"
)
_SCHEME = re.compile(r"(?i)((bearer|basic|token|apikey) +)?")

Encode = Callable[[str, str], bytes]
"""Takes an input's id and its key."""


def placeholders_in(*templates: str) -> set[str]:
    """Return the known placeholders that are used. A function gets the id and the key."""
    names = {double or single for text in templates for double, single in _KNOWN.findall(text)}
    names |= {name.partition(":")[0] for name in names if re.fullmatch(_FORMATTED, name)}
    return names | ({"id", "key"} if any(map(is_function, templates)) else set())


def id_as(form: str, run_id: str, value: int, producers: int) -> str:
    """Return an input's id in one of the ID_FORMS. `producers` counts those of all inputs."""
    if form in NUMBER_FORMS:
        return str(NUMBER_FORMS[form].number_of(value, run_id, producers))
    return (uuid_of if form == "uuid" else id_of)(run_id, value)


def has_id(*templates: str) -> bool:
    return not placeholders_in(*templates).isdisjoint(ID_FORMS)


def unknown_placeholders(template: str) -> list[str]:
    return list(dict.fromkeys(_ANY.findall(_KNOWN.sub('""', template))))


def fill(template: str, texts: Mapping[str, object], seed: str = "") -> str:
    """The nth use of a seeded placeholder has the same value in all templates with that seed."""
    uses = Counter[str]()

    def text_of(match: re.Match[str]) -> str:
        name = match[1] or match[2]
        uses[name] += 1
        time, _, layout = name.partition(":")
        if layout and time in PLACEHOLDERS:
            return _formatted(texts[f"{time}_ms"], layout)
        return str(texts[name]) if name in PLACEHOLDERS else drawn(name, f"{seed} {uses[name]}")

    return _KNOWN.sub(text_of, template)


def _formatted(time_ms: object, layout: str) -> str:
    """Apply `strftime` in UTC. It has no code for milliseconds, and `%s` would use local time."""
    milliseconds = time_ms if isinstance(time_ms, int) else 0
    own = {"%s": str(milliseconds // 1000), "%3f": f"{milliseconds % 1000:03d}", "%%": "%%"}
    if unknown := re.search(r"%(?![aAbBdfHIjmMpSyYzZFTs]|3f).?", layout.replace("%%", "")):
        raise UsageError(f"{unknown[0]} is no code of a time: write, for example, %Y-%m-%d %T.%3f.")
    moment = datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=milliseconds)
    return moment.strftime(re.sub(r"%(s|3f|%)", lambda code: own[code[0]], layout))


def stored_header(name: str, template: object) -> str:
    """Return a header's template with placeholders for its secrets. Ids are never part of one."""
    text = f"{name}={template}"
    begin = len(name) + 1
    own = [edge for match in _KNOWN.finditer(text, begin) for edge in match.span()]
    spans = password_spans(text)
    if _SECRET_HEADER.search(name) or is_secret_name(name):
        scheme = _SCHEME.match(text, begin)
        edges = [scheme.end() if scheme else begin, *own, len(text)]
        pieces = zip(edges[::2], edges[1::2], strict=True)
        spans = [
            (a, b) for a, b in pieces if b - a >= (DISTINCT_CHARS if own else _MIN_SECRET_CHARS)
        ]
    spans = [(a, b) for a, b in spans if a >= begin and not any(a <= n < b for n in own[::2])]
    if name.lower().endswith("cookie"):
        for value in re.findall(r"=([^;{}]{8,})", with_passwords(text[begin:])):
            MASKS.add_password(value)
    return hide_passwords(text, spans)[begin:]


def stored_record(given: str | Encode, *, is_line: bool) -> str:
    """Return `--app-record` as text that needs no file and no Python object; raise UsageError.

    A stored function is not loaded here, because loading it runs code.
    """
    if callable(given):
        sample: object = given(id_of(SAMPLE_RUN, 0), "0")
        if not isinstance(sample, bytes) or not values_of_ids(sample, SAMPLE_RUN):
            raise UsageError(
                "An app_record function must return bytes that contain the id unchanged."
            )
        _check_size(sample, is_line=is_line)
        return _pickled(given)
    if is_function(given):
        return given
    template = read_text(given[1:], f"--app-record {given}") if given.startswith("@") else given
    if is_line and "\n" in template:
        template = _without_layout(template)
    if template.startswith("@"):
        raise UsageError(f"The template in {given[1:]} may not begin with @.")
    _check_size(template.encode(), is_line=is_line)
    return template


def read_text(path: str, subject: str) -> str:
    """Return a template or schema without its last line break, or raise UsageError."""
    try:
        text = text_of(read_limited(Path(path), what="template or schema"))
    except (OSError, UnicodeDecodeError) as error:
        raise UsageError(f"{subject} cannot be read as text: {error}") from error
    return text.removesuffix("\n").removesuffix("\r")


def _without_layout(template: str) -> str:
    """Remove blank lines around a template, and the line breaks in JSON and between XML tags."""
    if LIKE_JSON.match(template):
        return " ".join(filter(None, map(str.strip, template.split("\n"))))
    if template.lstrip().startswith("<"):
        return re.sub(r">\s*\n\s*<", "><", template.strip())
    return "\n".join(line.rstrip("\r") for line in template.split("\n") if line.strip())


def _check_size(record: bytes, *, is_line: bool) -> None:
    if len(record) > _MAX_BYTES:
        raise UsageError(f"--app-record makes records of more than {_MAX_BYTES:,} bytes.")
    if is_line and b"\n" in record:
        raise UsageError("--app-feed gets one record per line: --app-record must be one line.")


def is_function(record: str) -> bool:
    return record.startswith(_PICKLED) and "{" not in record


def _pickled(encode: Encode) -> str:
    # Unlike pickle, it can store a lambda or a function of the main script.
    from pyspark import cloudpickle

    try:
        function = cloudpickle.dumps(encode)  # type: ignore[no-untyped-call]  # it has no types
    except (pickle.PicklingError, TypeError) as error:
        raise UsageError(
            f"The app_record function cannot be passed to the producer's process ({error}): define "
            "it at the top level of a module."
        ) from error
    return _PICKLED + base64.b64encode(pickle.dumps((sys.path, function))).decode()


def load_function(record: str) -> Encode:
    path, function = pickle.loads(base64.b64decode(record.removeprefix(_PICKLED)))  # noqa: S301 (the user's own function)
    sys.path += [entry for entry in path if entry not in sys.path]
    encode: Encode = pickle.loads(function)  # noqa: S301 (as above)
    return encode

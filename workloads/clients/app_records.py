"""The inputs of a user's application: a template or a function turns each id into a record."""

import base64
import codecs
import json
import pickle
import re
import sys
from collections.abc import Callable
from pathlib import Path

from harness.core.app import id_of, key_of, values_of_ids
from harness.core.errors import UsageError
from harness.core.input_limits import read_limited
from workloads.clients.record import Problem

DEFAULT_RECORD = '{"id": "{id}", "key": "{key}"}'

_MAX_BYTES = 900_000
"""Below Kafka's default max.message.bytes."""
_PICKLED = "pickled function:"
_SAMPLE_RUN = "0123456789abcdef"
_PLACEHOLDER = re.compile(r"""\{ *[A-Za-z_$][\w.$-]*(?:\([^(){}]*\)|[:!|][^{}"\n]*)? *\}""")
_LIKE_JSON = re.compile(r"""[\s\[]*(?:\{+\s*(?:\\?["'“]|\w+\s*:|/[/*])|\[\s*")""")

Encode = Callable[[str, str], bytes]
"""Takes an input's id and its key."""


def stored_record(given: str | Encode, *, is_line: bool) -> str:
    """Return `--app-record` as text that needs no file and no Python object; raise UsageError.

    A stored function is not loaded here, because loading it runs code.
    """
    if callable(given):
        _check_sample(given(id_of(_SAMPLE_RUN, 0), "0"), is_line=is_line)
        return _pickled(given)
    if _is_pickled(given):
        return given
    template = given
    if given.startswith("@"):
        try:
            content = read_limited(Path(given[1:]), what="template of --app-record")
            is_utf16 = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
            text = content.decode("utf-16" if is_utf16 else "utf-8-sig")
            template = text.removesuffix("\n").removesuffix("\r")
        except (OSError, UnicodeDecodeError) as error:
            raise UsageError(f"--app-record {given} cannot be read as text: {error}") from error
    if is_line and "\n" in template:
        template = _without_layout(template)
    if "{id}" not in template or template.startswith("@"):
        raise UsageError(
            f"--app-record must contain {{id}}, and may not begin with @: write a template such as "
            f"'{DEFAULT_RECORD}'."
        )
    _check_sample(renderer(template, _SAMPLE_RUN)(0), is_line=is_line)
    return template


def _without_layout(template: str) -> str:
    """Remove blank lines around a template, and the line breaks in JSON and between XML tags."""
    if _LIKE_JSON.match(template):
        return " ".join(filter(None, map(str.strip, template.split("\n"))))
    if template.lstrip().startswith("<"):
        return re.sub(r">\s*\n\s*<", "><", template.strip())
    return "\n".join(line.rstrip("\r") for line in template.split("\n") if line.strip())


def check_template(record: str) -> None:
    """Raise UsageError for a template that would not give the records that its author expects."""
    if _is_pickled(record):
        return
    unknown = dict.fromkeys(p for p in _PLACEHOLDER.findall(record) if p not in ("{id}", "{key}"))
    if unknown:
        raise UsageError(
            f"--app-record has the unknown placeholder {', '.join(unknown)}: only {{id}} and "
            "{key} are filled in. In a JSON string, write a literal brace as \\u007b."
        )
    if _LIKE_JSON.match(record):
        try:
            json.loads(renderer(record, _SAMPLE_RUN)(0), parse_int=str)
        except (ValueError, RecursionError) as error:
            raise UsageError(
                f"--app-record looks like JSON, but its records are not valid JSON ({error}). An "
                f"id is text, so it needs double quotes, as in {DEFAULT_RECORD}."
            ) from error


def _check_sample(record: object, *, is_line: bool) -> None:
    if not isinstance(record, bytes) or not values_of_ids(record, _SAMPLE_RUN):
        raise UsageError("An app_record function must return bytes that contain the id unchanged.")
    if len(record) > _MAX_BYTES:
        raise UsageError(f"--app-record makes records of more than {_MAX_BYTES:,} bytes.")
    if is_line and b"\n" in record:
        raise UsageError("--app-feed gets one record per line: --app-record must be one line.")


def _is_pickled(record: str) -> bool:
    return record.startswith(_PICKLED) and "{id}" not in record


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


def renderer(record: str, run_id: str) -> Callable[[int], bytes]:
    """Return a function from a value to its input record, given the result of `stored_record`."""

    def fill(input_id: str, key: str) -> bytes:
        return record.replace("{key}", key).replace("{id}", input_id).encode()

    encode: Encode = fill
    if _is_pickled(record):
        path, function = pickle.loads(base64.b64decode(record.removeprefix(_PICKLED)))  # noqa: S301 (the user's own function)
        sys.path += [entry for entry in path if entry not in sys.path]
        encode = pickle.loads(function)  # noqa: S301 (as above)
    return lambda value: encode(id_of(run_id, value), str(key_of(value)))


def input_decoder(
    record: str, run_id: str
) -> Callable[[bytes | None, str], tuple[int | None, Problem | None]]:
    """Return the `decoder` of the input topic. A function's bytes may vary, a template's not."""
    render = None if _is_pickled(record) else renderer(record, run_id)

    def decode(payload: bytes | None, _topic: str) -> tuple[int | None, Problem | None]:
        values = values_of_ids(payload or b"", run_id)
        if not values:
            return None, "run" if values_of_ids(payload or b"") else "format"
        return values[0], "checksum" if render and render(values[0]) != payload else None

    return decode

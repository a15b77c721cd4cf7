"""Masks the requests in the endpoint's log, and turns them into rows."""

import json
import re
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress

from harness.app_records.finder import IdFinder
from harness.app_records.rows import Decoded, json_documents, json_start, request_row, stored
from harness.core.app.model import id_of
from harness.core.secrets.masking import MASKS
from harness.core.secrets.passwords import is_secret_name, password_spans, without_passwords

_STRING = r'"[^"\\]*(?:\\.[^"\\]*)*"'
_SCALAR = re.compile(rf"(?:(?P<name>{_STRING})\s*:\s*(?=\"))?(?P<value>{_STRING}|-?\d[\d.eE+-]*)")


def masked_request(line: bytes, finder: IdFinder, data_names: Collection[str] = ()) -> bytes:
    """Mask the secrets and nothing else. JSON stays JSON, and a masked id follows the path.

    `data_names`, in lower case, are fields of the run's data that may only look like secrets.
    """
    secrets, start = MASKS.of_secrets(), json_start(line)

    def has_id(text: str) -> bool:
        return bool(finder.in_text(text.encode(errors="replace")))

    def in_text(text: str) -> str:
        text = secrets.apply(text)
        return without_passwords(
            text, [n for n in password_spans(text) if not has_id(text[slice(*n)])]
        )

    def in_json(match: re.Match[str]) -> str:
        written = match["value"]
        with suppress(ValueError):
            text = json.loads(written) if written.startswith('"') else written
            name = (match["name"] or "")[1:-1]
            is_named = is_secret_name(name) and name.lower() not in data_names
            masked = "{hidden}" if text and is_named and not has_id(text) else in_text(text)
            if masked != text:
                return match[0].removesuffix(written) + json.dumps(masked)
        return match[0]

    head, body = (part.decode(errors="surrogateescape") for part in (line[:start], line[start:]))
    # A body that is not valid JSON may have a known secret outside its strings.
    body = _SCALAR.sub(in_json, body)
    body = secrets.apply(body) if json_documents(body)[1] else body
    masked = (in_text(head) + body).encode(errors="surrogateescape")
    kept, words = set(finder.in_text(masked)), masked.split(b" ", 2)
    words[2:2] = [id_of(finder.run_id, n).encode() for n in finder.in_text(line) if n not in kept]
    return b" ".join(words)


def request_rows(
    lines: Sequence[bytes], finder: IdFinder
) -> Iterator[tuple[bytes, Decoded, list[int]]]:
    """Yield the key, the value and the ids of each JSON line or array element of the requests."""
    requests = [(line, *request_row(line), json_start(line)) for line in lines]
    json_keys = {key for line, key, _, start in requests if start < len(line)}
    for line, key, value, start in requests:
        if value[1] is not None or not json_keys or (start == len(line) and key in json_keys):
            yield key, value, finder.in_text(line)
        elif start == len(line):
            # A DELETE or a login is no broken record, although the other requests have fields.
            text = json.dumps({"(request)": line.decode(errors="replace")})
            yield key, (text.encode(), {}), finder.in_text(line)
        else:
            documents, rest = json_documents(line[start:].decode(errors="replace"))
            values = [
                stored(n)
                for each in documents
                for n in (each if isinstance(each, list) else [each])
            ]
            for each in [*values, (rest.encode(), None)] if rest else values:
                yield key, each, finder.in_text(each[0]) or finder.in_text(line[:start])

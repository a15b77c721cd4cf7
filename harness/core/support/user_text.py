"""Turns the bytes of a user's file into text: UTF-8 or UTF-16, and never a guessed code page."""

import json


def encoding_of(content: bytes) -> str:
    """Return the codec for content that begins with these bytes. It skips a byte order mark."""
    return json.detect_encoding(content)


def text_of(content: bytes, errors: str = "strict") -> str:
    """Decode a whole file. `errors` is that of `bytes.decode`."""
    return content.decode(encoding_of(content), errors)

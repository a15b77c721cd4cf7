"""Kafka's ids of clusters and directories: 16 bytes, written as URL-safe Base64 without padding."""

import base64
import uuid


def uuid_text(value: uuid.UUID) -> str:
    return base64.urlsafe_b64encode(value.bytes).decode().rstrip("=")


def uuid_bytes(text: str) -> bytes:
    return base64.urlsafe_b64decode(f"{text}==")


def random_uuid() -> str:
    """Return an id that Kafka's tools cannot mistake for a flag."""
    while (text := uuid_text(uuid.uuid4())).startswith("-"):
        pass
    return text

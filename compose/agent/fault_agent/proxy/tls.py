"""Recognise the harness's observers on a TLS listener, where their client id is encrypted.

They list their strongest TLS 1.2 cipher suite last, which no other client does. The list is in the
ClientHello, which is not encrypted (RFC 8446, section 4.1.2).
"""

HELLO_BYTES = 1024
"""Enough for the fields up to the end of the cipher suites."""
_OBSERVERS_LAST_SUITE = b"\xc0\x2c"
"""ECDHE-ECDSA-AES256-GCM-SHA384; see OBSERVER_CIPHERS in harness/security/access.py."""
_RENEGOTIATION_SCSV = b"\x00\xff"
"""Not a cipher suite. OpenSSL may append it to the list (RFC 5746)."""
_SESSION_ID_AT = 5 + 4 + 2 + 32
"""After the record header, the handshake header, the version and the random bytes."""


def is_observer(start: bytes | bytearray) -> bool | None:
    """Return whether the start of a connection is an observer's; None if it is too short."""
    if len(start) > _SESSION_ID_AT:
        suites_at = _SESSION_ID_AT + 1 + start[_SESSION_ID_AT] + 2
        end = suites_at + int.from_bytes(start[suites_at - 2 : suites_at])
        if len(start) >= end:
            suites = start[suites_at:end].removesuffix(_RENEGOTIATION_SCSV)
            return suites.endswith(_OBSERVERS_LAST_SUITE)
    return None if len(start) < HELLO_BYTES else False

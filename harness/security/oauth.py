"""Gets OAuth access tokens with a client id and secret, for SASL/OAUTHBEARER.

librdkafka and the Java client fetch their own. Source: RFC 6749 section 4.4, RFC 7628, KIP-768.
"""

import base64
import json
import re
import threading
import time
from collections.abc import Mapping
from contextlib import suppress
from urllib.parse import urlencode, urlsplit

from harness.core.errors import EnvironmentBroken, UsageError

MECHANISM = "OAUTHBEARER"
METHOD = "sasl.oauthbearer.method"
ENDPOINT = "sasl.oauthbearer.token.endpoint.url"
CLIENT_ID = "sasl.oauthbearer.client.id"
SECRET = "sasl.oauthbearer.client.secret"  # noqa: S105 (the name of a setting)
SCOPE = "sasl.oauthbearer.scope"
EXTENSIONS = "sasl.oauthbearer.extensions"

_TIMEOUT_S = 10.0
_MAX_BYTES = 1 << 20
_USED_SHARE = 0.8
"""A token is replaced after this share of its lifetime, as Kafka's clients do."""
_REFUSALS = (400, 401, 403, 404, 405)
_ERROR_CODES = re.compile(
    rb"invalid_(?:request|client|grant|scope)|unauthorized_client|unsupported_grant_type"
)
"""Nothing else of a refusal is shown, because it may repeat the request."""

_lock = threading.Lock()
_tokens: dict[tuple[str, ...], tuple[str, float]] = {}
"""The token of each login, and the monotonic time at which to replace it."""


class TokenRefused(ConnectionRefusedError):
    """The endpoint has responded without a usable token, and a retry would not change that."""


def access_token(security: Mapping[str, str]) -> str:
    """Return a token for librdkafka's settings, or raise an OSError that shows no secret."""
    login = tuple(security.get(key, "") for key in (ENDPOINT, CLIENT_ID, SECRET, SCOPE))
    with _lock:
        token, replace_s = _tokens.get(login, ("", 0.0))
        if not token or time.monotonic() >= replace_s:
            begin_s = time.monotonic()
            token, lifetime_s = _fetch(*login)
            _tokens[login] = token, begin_s + _USED_SHARE * lifetime_s
        return token


def check_token_endpoint(security: Mapping[str, str]) -> None:
    """Fail at once if there is no token. librdkafka would only retry until a timeout."""
    if security.get("sasl.mechanism") == MECHANISM:
        try:
            access_token(security)
        except TokenRefused as error:
            raise UsageError(str(error)) from None
        except OSError as error:
            raise EnvironmentBroken(str(error)) from None


def first_message(security: Mapping[str, str]) -> bytes:
    """Return what a client sends in SaslAuthenticate."""
    pairs = {"auth": f"Bearer {access_token(security)}", **extensions_of(security)}
    return "\1".join(["n,,", *map("=".join, pairs.items()), "\1"]).encode()


def extensions_of(security: Mapping[str, str]) -> dict[str, str]:
    """Return the SASL extensions (KIP-342). In librdkafka's list, a backslash escapes a comma."""
    entries = re.findall(r"(?:\\.|[^,\\])+", security.get(EXTENSIONS, ""))
    pairs = (re.sub(r"\\(.)", r"\1", each.strip()).partition("=") for each in entries)
    return {name: value for name, _, value in pairs}


def _fetch(url: str, client_id: str, secret: str, scope: str) -> tuple[str, float]:
    """Return a new token and its lifetime in seconds."""
    from http.client import HTTPException
    from urllib.error import HTTPError
    from urllib.request import Request, urlopen

    endpoint = f"The token endpoint at {urlsplit(url).netloc}"
    form = {"grant_type": "client_credentials"} | ({"scope": scope} if scope else {})
    request = Request(url, urlencode(form).encode(), {"Accept": "application/json"})  # noqa: S310 (HTTP or HTTPS)
    # The id and the secret are already URL-encoded if the user's settings ask for that.
    basic = base64.b64encode(f"{client_id}:{secret}".encode()).decode()
    request.add_unredirected_header("Authorization", f"Basic {basic}")
    try:
        with urlopen(request, timeout=_TIMEOUT_S) as response:  # noqa: S310 (HTTP or HTTPS)
            body = response.read(_MAX_BYTES)
    except HTTPError as error:
        status = f"HTTP {error.code}"
        with error, suppress(OSError, HTTPException):
            if code := _ERROR_CODES.search(error.read(_MAX_BYTES)):
                status += f", {code[0].decode()}"
        if error.code not in _REFUSALS:
            raise ConnectionError(f"{endpoint} has failed ({status}).") from None
        raise TokenRefused(
            f"{endpoint} refused the login ({status}): check its URL, and the client id, secret "
            "and scope in --client-config."
        ) from None
    except (OSError, HTTPException) as error:
        reason = getattr(error, "reason", error) if isinstance(error, OSError) else "bad HTTP"
        raise ConnectionError(f"{endpoint} cannot be reached: {reason}.") from None
    try:
        document = json.loads(body)
        token = document["access_token"]
        claims = json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))
        left_s = claims["exp"] - time.time()  # noqa: TID251 (a JWT has wall-clock times)
        return token, min(left_s, float(document.get("expires_in") or left_s))
    except (ValueError, LookupError, TypeError, AttributeError):
        raise TokenRefused(
            f"{endpoint} did not return a JWT with an expiry time as its access_token, which "
            f"librdkafka needs: check {ENDPOINT}, and the format of the client's tokens."
        ) from None

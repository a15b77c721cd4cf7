"""An OAuth token endpoint for the client credentials grant (RFC 6749, section 4.4)."""

import base64
import json
import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote_plus

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding, rsa

AUDIENCE = "kafka"
ISSUER = "managed-issuer"
_KEY_ID = "only-key"
_PATH = "/token"


class TokenEndpoint(ThreadingHTTPServer):
    """Issues JWTs, signed with RS256, whose subject is the client id.

    Attributes:
        issued_to: the client id of each token so far.
    """

    def __init__(self, secrets_by_client: Mapping[str, str], lifetime_s: int) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.secrets_by_client, self.lifetime_s = secrets_by_client, lifetime_s
        self.url = f"http://127.0.0.1:{self.server_port}{_PATH}"
        self.issued_to: list[str] = []
        self._key = rsa.generate_private_key(public_exponent=65537, key_size=2048)

    def jwks(self) -> str:
        """Return the public key as a JSON Web Key Set."""
        numbers = self._key.public_key().public_numbers()
        key = {"kty": "RSA", "alg": "RS256", "use": "sig", "kid": _KEY_ID}
        for name, number in (("n", numbers.n), ("e", numbers.e)):
            key[name] = _base64url(number.to_bytes((number.bit_length() + 7) // 8))
        return json.dumps({"keys": [key]})

    def issue(self, client_id: str, scope: str) -> str:
        now_s = int(time.time())  # noqa: TID251 (a JWT has wall-clock times)
        header = {"alg": "RS256", "typ": "JWT", "kid": _KEY_ID}
        claims = {
            "iss": ISSUER,
            "aud": AUDIENCE,
            "sub": client_id,
            "scope": scope,
            "iat": now_s,
            "exp": now_s + self.lifetime_s,
        }
        signed = ".".join(_base64url(json.dumps(part).encode()) for part in (header, claims))
        signature = self._key.sign(signed.encode(), padding.PKCS1v15(), hashes.SHA256())
        self.issued_to.append(client_id)
        return f"{signed}.{_base64url(signature)}"


@contextmanager
def token_endpoint(
    secrets_by_client: Mapping[str, str], *, lifetime_s: int
) -> Iterator[TokenEndpoint]:
    with TokenEndpoint(secrets_by_client, lifetime_s) as endpoint:
        threading.Thread(target=endpoint.serve_forever, name="token endpoint", daemon=True).start()
        try:
            yield endpoint
        finally:
            endpoint.shutdown()


class _Handler(BaseHTTPRequestHandler):
    server: TokenEndpoint

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        form = dict(parse_qsl(body.decode(errors="replace")))
        client_id, secret = self._credentials(form)
        if self.path != _PATH:
            self._respond(HTTPStatus.NOT_FOUND, error="not_found")
        elif not secret or self.server.secrets_by_client.get(client_id) != secret:
            self._respond(HTTPStatus.UNAUTHORIZED, error="invalid_client")
        elif form.get("grant_type") != "client_credentials":
            self._respond(HTTPStatus.BAD_REQUEST, error="unsupported_grant_type")
        else:
            token = self.server.issue(client_id, form.get("scope", AUDIENCE))
            fields = {"token_type": "Bearer", "expires_in": self.server.lifetime_s}
            self._respond(HTTPStatus.OK, access_token=token, **fields)

    def _credentials(self, form: Mapping[str, str]) -> tuple[str, str]:
        scheme, _, encoded = self.headers.get("Authorization", "").partition(" ")
        if scheme.lower() != "basic":
            return form.get("client_id", ""), form.get("client_secret", "")
        try:
            client_id, _, secret = base64.b64decode(encoded).decode().partition(":")
        except ValueError:
            return "", ""
        return unquote_plus(client_id), unquote_plus(secret)

    def _respond(self, status: HTTPStatus, **fields: object) -> None:
        body = json.dumps(fields).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


def _base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()

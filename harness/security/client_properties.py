"""Read the security settings of a client.properties file, with Java's or librdkafka's key names.

Source: Kafka's ssl.* and sasl.* client configs; librdkafka's CONFIGURATION.md.
"""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import quote_plus, urlsplit

from harness.core.errors import UsageError
from harness.core.secrets.masking import MASKS
from harness.core.support.input_limits import read_limited
from harness.core.support.user_text import text_of
from harness.security import oauth
from harness.security.jaas import Login, parse_login

Config = dict[str, str]

_PROTOCOLS = ("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL")
_MECHANISMS = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", oauth.MECHANISM)
_SUPPORTED = f"use {', '.join(_MECHANISMS)} or a client certificate"
_OAUTH_MODULE = "OAuthBearerLoginModule"
_MECHANISM_OF_MODULE = {
    "PlainLoginModule": "PLAIN",
    "ScramLoginModule": "",
    _OAUTH_MODULE: oauth.MECHANISM,
}
_JAVA_OAUTH = "sasl.oauthbearer.client.credentials"
_OAUTH_NAMES = {
    oauth.ENDPOINT: (oauth.ENDPOINT, ("oauth.token.endpoint.uri",)),
    oauth.CLIENT_ID: (f"{_JAVA_OAUTH}.client.id", ("clientId", "oauth.client.id")),
    oauth.SECRET: (f"{_JAVA_OAUTH}.client.secret", ("clientSecret", "oauth.client.secret")),
    oauth.SCOPE: (oauth.SCOPE, ("scope", "oauth.scope")),
}
"""For each key of librdkafka: Java's key, and the JAAS options of Kafka and of Strimzi."""
_EXTENSION_OPTION = re.compile(r"(?:extension_|oauth\.sasl\.extension\.)(.*)")
_LOCAL_ENDPOINT = re.compile(r"(localhost|127\.0\.0\.1)(:\d+)?(/\S*)?")
"""librdkafka takes a URL without a scheme for HTTP, which is safe only on this machine."""
_URL_ENCODING = "sasl.oauthbearer.header.urlencode"
_HOST_NAME_CHECK = "ssl.endpoint.identification.algorithm"
_VERIFICATION = "enable.ssl.certificate.verification"
_KEY_NAME = re.compile(r"[a-z][a-z0-9_-]*(\.[\w-]+)+|[a-z_]{1,20}", re.ASCII)
"""Other keys are never printed: they can be pieces of a secret whose continuation is broken."""
_IDENTITY_FILES = ("ssl.keystore.location", "ssl.certificate.location", "ssl.key.location")
_OF_THE_REAL_BROKERS = ("ssl.truststore.", "ssl.ca.", "bootstrap.servers", "metadata.broker.list")
_OF_LIBRDKAFKA = re.compile(
    r"ssl\.(ca|certificate)\.|sasl\.(username|mechanisms|oauthbearer\.method)"
)
_PROVIDER_VARIABLE = re.compile(r"\$\{\w+:[^}]*\}")


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientConfigSummary:
    """What was understood from a file, without secrets. Keys are in file order."""

    protocol: str
    mechanism: str | None
    has_client_certificate: bool
    used: tuple[str, ...]
    ignored: tuple[str, ...]


def read_client_properties(path: Path, *, cwd: Path = Path()) -> Config:
    """Return librdkafka's settings for a file in the format of Kafka's `--command-config`.

    Certificates and keys are returned as PEM text. A relative path in the file is looked up in
    `cwd`, as Kafka does, and then next to the file. Raises UsageError, which never shows a secret.
    """
    return _security(_File(path, cwd, _load(path)))


def properties_for_gateway(path: Path, authority: Path | None, *, cwd: Path) -> str:
    """Return the text of a file without its brokers, with another CA, and with all else.

    The CA has Java's keys, unless the file has one that only librdkafka knows.
    """
    import javaproperties

    file = _File(path, cwd, _load(path))
    values = {k: v for k, v in file.values.items() if not k.startswith(_OF_THE_REAL_BROKERS)}
    for name in filter(file.first_set, _IDENTITY_FILES):
        values[name] = str(file.location(name))
    if authority and any(_OF_LIBRDKAFKA.match(name) for name in file.values):
        values["ssl.ca.location"] = str(authority)
    elif authority:
        values |= {"ssl.truststore.location": str(authority), "ssl.truststore.type": "PEM"}
    # Java needs none of these escapes in a value, and kcat would keep their backslashes.
    text = javaproperties.dumps(values, timestamp=False)
    return re.sub(r"\\(.)", lambda escape: escape[escape[1] in ":=#!"], text)


def summarize_client_properties(path: Path) -> ClientConfigSummary:
    """Check a file as `read_client_properties` does, and return what it sets."""
    file = _File(path, Path(), _load(path))
    config = _security(file)
    unused = [name for name in file.values if name not in file.used]
    ignored = [name for name in unused if _KEY_NAME.fullmatch(name)]
    if malformed := len(unused) - len(ignored):
        ignored.append(f"{malformed} malformed line{'s' if malformed > 1 else ''}")
    return ClientConfigSummary(
        protocol=config["security.protocol"],
        mechanism=config.get("sasl.mechanism"),
        has_client_certificate="ssl.key.pem" in config,
        used=tuple(name for name in file.values if name in file.used),
        ignored=tuple(ignored),
    )


@dataclass(frozen=True, slots=True)
class _File:
    """A file's properties, and the keys that have been read."""

    path: Path
    cwd: Path
    values: Config = field(repr=False)
    used: set[str] = field(default_factory=set)

    def get(self, name: str) -> str | None:
        if name not in self.values:
            return None
        self.used.add(name)
        if "config.providers" in self.values and _PROVIDER_VARIABLE.search(self.values[name]):
            raise self.error(name, "uses a config provider: write the value itself")
        # Kafka's ConfigDef trims every value, including passwords.
        return self.values[name].strip(" \t\r\n\f")

    def first_set(self, *names: str) -> str | None:
        return next((name for name in names if self.values.get(name, "").strip()), None)

    def location(self, name: str) -> Path:
        value = self.get(name) or ""
        with self.reading(name):
            for folder in (self.cwd, self.path.parent):
                if (folder / value).exists():
                    return (folder / value).absolute()
        raise UsageError(f"{self.path} sets {name} to {value!r}, and there is no such file.")

    def content(self, name: str) -> bytes:
        """Return an inline value, or the file that a `.location` key names."""
        if not name.endswith(".location"):
            return (self.get(name) or "").encode()
        with self.reading(name):
            return read_limited(self.location(name), what="certificate or key file")

    @contextmanager
    def reading(self, name: str) -> Iterator[None]:
        try:
            yield
        except (OSError, ValueError) as error:
            reason = getattr(error, "strerror", None) or error
            raise self.error(name, f"cannot be read: {reason}") from None

    def error(self, name: str, problem: str) -> UsageError:
        return UsageError(f"{name} in {self.path} {problem}.")


def _load(path: Path) -> Config:
    unreadable = f"The client properties {path} cannot be read"
    try:
        values = _properties(read_limited(path, what="client properties file"))
        # Fails for half of a surrogate pair.
        content = "".join([*values, *values.values()]).encode()
    except OSError as error:
        raise UsageError(f"{unreadable}: {error.strerror}.") from error
    except ValueError:
        raise UsageError(
            f"{unreadable}: a \\u escape or a character is invalid. Write a backslash as \\\\."
        ) from None
    if b"\0" in content:
        raise UsageError(f"{unreadable}: it is not a text file.")
    return values


def _properties(content: bytes) -> Config:
    import javaproperties

    try:
        return javaproperties.loads(text_of(content))
    except UnicodeDecodeError:
        # Java's format defines its bytes as Latin-1, and the library reads them so.
        return javaproperties.loads(content)


def _security(file: _File) -> Config:
    protocol = file.get("security.protocol")
    if protocol is None:
        _reject_other_format(file)
    protocol = "PLAINTEXT" if protocol is None else protocol.upper()
    if protocol not in _PROTOCOLS:
        raise file.error("security.protocol", _not_one_of(protocol, _PROTOCOLS))
    config = {"security.protocol": protocol}
    if protocol.startswith("SASL"):
        config |= _sasl(file)
    if protocol.endswith("SSL"):
        config |= _trust(file) | _identity(file) | _verification(file)
    return config


def _reject_other_format(file: _File) -> None:
    """Reject a file without security.protocol, unless it is plainly a list of Kafka properties.

    Any text is a valid properties file, so another format would silently mean PLAINTEXT.
    """
    if any("LoginModule" in name for name in file.values):
        raise UsageError(
            f"{file.path} is a JAAS file, not client properties: write its login module on one "
            "line as sasl.jaas.config, beside security.protocol and sasl.mechanism."
        )
    for name, value in file.values.items():
        names_protocol = re.search(r"(?i)security.?protocol", name) or (
            value.strip(" \"',").upper() in _PROTOCOLS[1:]
        )
        if names_protocol or not _KEY_NAME.fullmatch(name):
            raise UsageError(
                f"{file.path} has no security.protocol, and is not in the format of Kafka's "
                "client.properties: write one KEY=VALUE per line with Kafka's own names, such as "
                "security.protocol=SASL_SSL."
            )


def _not_one_of(value: str, choices: tuple[str, ...]) -> str:
    # A stray backslash joins the next line, which may be a secret, to the value.
    shown = f"is {value}; it " if re.fullmatch(r"[\w-]+", value, re.ASCII) else ""
    quotes = ", without quotes" if value.startswith(("'", '"')) else ""
    return f"{shown}must be one of {', '.join(choices)}{quotes}"


def _sasl(file: _File) -> Config:
    key = file.first_set("sasl.mechanism", "sasl.mechanisms") or "sasl.mechanism"
    mechanism = (file.get(key) or "").upper()
    _reject_unusable_login(file, mechanism)
    if mechanism and mechanism not in _MECHANISMS:
        raise file.error(key, _not_one_of(mechanism, _MECHANISMS))
    if login := _login(file):
        mechanism = mechanism or _MECHANISM_OF_MODULE[login.module]
        if (login.module == _OAUTH_MODULE) != (mechanism == oauth.MECHANISM):
            raise file.error("sasl.jaas.config", f"uses {login.module} for {mechanism}")
    if mechanism == oauth.MECHANISM:
        return _oauth(file, login.options if login else {})
    if login:
        username, password = login.options.get("username"), login.options.get("password")
    else:
        username, password = file.get("sasl.username"), file.get("sasl.password")
    if not username or not password:
        raise UsageError(
            f"{file.path} uses SASL without credentials: set both username and password in "
            "sasl.jaas.config, or sasl.username and sasl.password."
        )
    if not mechanism:
        raise file.error(key, f"is missing, and its default is GSSAPI: {_SUPPORTED}")
    return {"sasl.mechanism": mechanism, "sasl.username": username, "sasl.password": password}


def _reject_unusable_login(file: _File, mechanism: str) -> None:
    values = "\n".join(file.values.values())
    is_kerberos_by_default = not mechanism and any("sasl.kerberos." in key for key in file.values)
    if re.search(r"(?i)AWS_MSK_IAM|amazon\.msk\.auth", values):
        raise UsageError(
            f"{file.path} uses MSK's IAM login, which the run's own clients cannot sign. On a "
            "provisioned cluster, enable SASL/SCRAM or TLS client certificates beside IAM, and use "
            "that listener. MSK Serverless has only IAM, so a run cannot use it."
        )
    if mechanism == "GSSAPI" or "Krb5LoginModule" in values or is_kerberos_by_default:
        raise UsageError(
            f"{file.path} uses Kerberos (GSSAPI), which cannot work: its ticket names the host "
            "that the client dialled, and a run's clients connect through a gateway on the "
            "loopback. Enable a listener with SCRAM, PLAIN, OAUTHBEARER or TLS client "
            "certificates, and use that listener."
        )


def _login(file: _File) -> Login | None:
    if not (jaas := file.get("sasl.jaas.config")):
        return None
    try:
        login = parse_login(jaas)
    except ValueError as error:
        raise file.error("sasl.jaas.config", str(error)) from None
    if login.module not in _MECHANISM_OF_MODULE:
        problem = f"uses none of {', '.join(_MECHANISM_OF_MODULE)}: {_SUPPORTED}"
        raise file.error("sasl.jaas.config", problem)
    if login.options.get("tokenauth", "").lower() == "true":
        raise file.error("sasl.jaas.config", f"uses a delegation token: {_SUPPORTED}")
    return login


def _oauth(file: _File, options: Config) -> Config:
    """Return the settings of a login with client credentials. A key overrides a JAAS option."""
    config = {"sasl.mechanism": oauth.MECHANISM, oauth.METHOD: "oidc"}
    for key, (java_key, option_names) in _OAUTH_NAMES.items():
        name = file.first_set(key, java_key)
        values = [file.get(name)] if name else map(options.get, option_names)
        if value := next(filter(None, values), None):
            config[key] = value
    if missing := [k for k in (oauth.ENDPOINT, oauth.CLIENT_ID, oauth.SECRET) if k not in config]:
        raise UsageError(
            f"{file.path} uses OAUTHBEARER, which works only with a token endpoint, a client id "
            f"and a secret: set {', '.join(missing)}. The id and the secret may also be clientId "
            "and clientSecret in sasl.jaas.config."
        )
    MASKS.add(oauth.SECRET, config[oauth.SECRET])
    if _LOCAL_ENDPOINT.fullmatch(config[oauth.ENDPOINT]):
        config[oauth.ENDPOINT] = f"http://{config[oauth.ENDPOINT]}"
    if (file.get(_URL_ENCODING) or "").lower() == "true":
        # librdkafka has no such setting, and sends both as they are.
        for key in (oauth.CLIENT_ID, oauth.SECRET):
            config[key] = quote_plus(config[key], safe="*")
    if not _is_web_url(config[oauth.ENDPOINT]):
        raise file.error(oauth.ENDPOINT, "must be an http:// or https:// URL without a password")
    if "oauth.audience" in options:
        raise file.error("sasl.jaas.config", "sets oauth.audience, which librdkafka cannot send")
    # These two only choose the login that is used here anyway.
    file.get(oauth.METHOD), file.get("sasl.login.callback.handler.class")
    return config | _extensions(file, options)


def _is_web_url(text: str) -> bool:
    try:
        url = urlsplit(text)
        has_address = bool((url.hostname or "").encode("idna")) and url.port != 0
    except ValueError:
        return False
    return has_address and url.username is None and bool(re.fullmatch(r"https?://[!-~]+", text))


def _extensions(file: _File, options: Config) -> Config:
    named = {m[1]: v for name, v in options.items() if (m := _EXTENSION_OPTION.fullmatch(name))}
    listed = ",".join(re.sub(r"[,\\]", r"\\\g<0>", "=".join(pair)) for pair in named.items())
    config = {oauth.EXTENSIONS: file.get(oauth.EXTENSIONS) or listed}
    for name, value in oauth.extensions_of(config).items():
        if name == "auth" or not re.fullmatch(r"[A-Za-z]+=[ -~]+", f"{name}={value}"):
            raise UsageError(
                f"{file.path} has an invalid SASL extension: each needs a name of letters, other "
                "than auth, and a value in ASCII."
            )
    return config if config[oauth.EXTENSIONS] else {}


def _trust(file: _File) -> Config:
    from harness.security.key_stores import trusted_certificates

    name = file.first_set(
        "ssl.truststore.certificates", "ssl.truststore.location", "ssl.ca.pem", "ssl.ca.location"
    )
    if name is None:
        return {}
    if name == "ssl.ca.location":
        # Only librdkafka takes "probe" or a directory.
        if file.get(name) == "probe":
            return {name: "probe"}
        if file.location(name).is_dir():
            return {name: str(file.location(name))}
    file.get("ssl.truststore.type")
    content, password = file.content(name), file.get("ssl.truststore.password")
    with file.reading(name):
        return {"ssl.ca.pem": trusted_certificates(content, password)}


def _identity(file: _File) -> Config:
    from harness.security.key_stores import client_identity

    key = file.first_set("ssl.keystore.key", "ssl.key.pem", "ssl.key.location")
    chain = file.first_set(
        "ssl.keystore.certificate.chain", "ssl.certificate.pem", "ssl.certificate.location"
    )
    names = [name for name in (key or file.first_set("ssl.keystore.location"), chain) if name]
    if not names:
        return {}
    file.get("ssl.keystore.type")
    content = b"\n".join(map(file.content, names))
    passwords = file.get("ssl.keystore.password"), file.get("ssl.key.password")
    with file.reading(" with ".join(names)):
        identity = client_identity(content, *passwords)
    return {"ssl.certificate.pem": identity[0], "ssl.key.pem": identity[1]} if identity else {}


def _verification(file: _File) -> Config:
    config = {}
    for name, choices in (
        (_HOST_NAME_CHECK, ("https", "none")),
        (_VERIFICATION, ("true", "false")),
    ):
        if (value := file.get(name)) is not None:
            # Java uses an empty string where librdkafka uses "none".
            config[name] = value.strip("\"'").lower() or "none"
            if config[name] not in choices:
                raise file.error(name, _not_one_of(value, choices))
    return config

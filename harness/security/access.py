"""The connection settings for a cluster's clients."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from harness.core.deployment.spec import ClusterSpec
from harness.security.client_properties import read_client_properties

OBSERVER_CIPHERS = "DEFAULT:+ECDHE-ECDSA-AES256-GCM-SHA384"
"""OpenSSL's cipher suites with this one moved to the end. On a TLS listener, the request proxy
recognises the harness's observers by that order (fault_agent/proxy/tls.py)."""


@dataclass(frozen=True, slots=True)
class Access:
    """A bootstrap list (`host:port,…`) and the path of a client.properties file, if one is needed.

    It contains no secrets, so it is safe in client settings, on command lines and in run folders.
    `cwd` resolves relative paths, since client processes run in another directory.
    """

    bootstrap: str
    properties: str | None = None
    cwd: str = field(default_factory=lambda: str(Path.cwd()), compare=False)

    @classmethod
    def read(cls, document: Mapping[str, Any]) -> "Access":
        return cls(document["bootstrap"], document.get("properties"), document.get("cwd", "."))

    def to_json(self) -> dict[str, Any]:
        secured = {"properties": self.properties, "cwd": self.cwd} if self.properties else {}
        return {"bootstrap": self.bootstrap, **secured}

    def security(self) -> dict[str, str]:
        """Return librdkafka's security settings; raise UsageError if the file is unusable."""
        if not self.properties:
            return {}
        return read_client_properties(Path(self.cwd, self.properties), cwd=Path(self.cwd))

    def config(self) -> dict[str, str]:
        """Return librdkafka's connection and security settings."""
        return {"bootstrap.servers": self.bootstrap, **self.security()}


def has_client_tls(cluster: ClusterSpec) -> bool:
    """Return whether clients connect with TLS, to a built-in or a custom cluster."""
    protocol = Access("", cluster.client_config).security().get("security.protocol")
    return (protocol or cluster.security).lower().endswith("ssl")


def why_requests_are_unseen(spec: ClusterSpec) -> str:
    """Return why the proxy cannot read the requests of a user's program, or "".

    Which listener a service uses is not known before it runs.
    """
    if not spec.backend.reaches_nodes:
        return f"the brokers are {spec.backend.place}"
    return "TLS" if has_client_tls(spec) and not spec.app_service else ""

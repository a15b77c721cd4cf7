"""The connection settings for a cluster's clients."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from harness.core.deployment.spec import ClusterSpec
from harness.security.client_properties import read_client_properties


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

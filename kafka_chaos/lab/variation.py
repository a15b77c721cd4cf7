"""Run a claim with different settings than it specifies."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from harness.core.builds.patch import KafkaPatch


@dataclass(frozen=True, slots=True, kw_only=True)
class Variation:
    """Overrides for a claim's `Contract` fields and broker properties, and a patch for Kafka."""

    contract: Mapping[str, Any] = field(default_factory=dict)
    config: Mapping[str, str] = field(default_factory=dict)
    patch: KafkaPatch | None = None

    def __bool__(self) -> bool:
        return bool(self.contract or self.config or self.patch)

    def __str__(self) -> str:
        return ", ".join(f"{name}={value}" for name, value in self.words().items())

    def words(self) -> dict[str, str]:
        """Return the overrides, keyed by Kafka's setting names."""
        names = {"min_isr": "min.insync.replicas"}
        contract = {names.get(name, name): str(value) for name, value in self.contract.items()}
        patch = {"patch": self.patch.suffix.rpartition(".")[2]} if self.patch else {}
        return contract | dict(self.config) | patch

"""What a run has on the engine: containers, networks and volumes."""

from pathlib import Path

import docker
import yaml


def labels_of(run_dir: Path) -> list[str]:
    """The labels of one run, as filters.

    Its name is not enough: runs of one seed that begin in the same second in two stores share it.
    """
    compose = yaml.safe_load((run_dir / "compose.yaml").read_text())
    labels = next(iter(compose["services"].values()))["labels"]
    return [f"{name}={labels[name]}" for name in ("kafka-chaos.run", "kafka-chaos.owner")]


def left_behind(run_dir: Path) -> list[object]:
    engine = docker.from_env()
    its: dict[str, str | list[str] | bool] = {"label": labels_of(run_dir)}
    return [
        *engine.containers.list(all=True, filters=its),
        *engine.networks.list(filters=its),
        *engine.volumes.list(filters=its),
    ]

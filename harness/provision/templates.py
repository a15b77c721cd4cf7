"""Render the Compose templates of a built-in cluster and of the fault agent."""

from collections.abc import Mapping, Sequence
from functools import cache
from typing import Any

import jinja2
import yaml

from harness.provision.images import compose_folder

# libyaml's loader is ten times faster, but PyYAML may have been built without it.
_LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)


def rendered(name: str, **values: object) -> str:
    """Render a template in `compose/`."""
    return _templates().get_template(name).render(values)


@cache
def _templates() -> jinja2.Environment:
    return jinja2.Environment(
        loader=jinja2.FileSystemLoader(compose_folder()),
        undefined=jinja2.StrictUndefined,
        # The output is YAML, not HTML. The values are numbers, generated names and single-line
        # properties.
        autoescape=False,  # noqa: S701
        keep_trailing_newline=True,
    )


def read_yaml(text: str) -> Any:  # noqa: ANN401 (any YAML value)
    return yaml.load(text, Loader=_LOADER)  # noqa: S506 (the loader is a safe one)


def agent_service(
    container: str,
    *,
    image: str,
    labels: Mapping[str, str],
    has_disks: bool = False,
    shared_folders: Sequence[str] = (),
) -> dict[str, Any]:
    """Return the fault agent's Compose service definition."""
    text = rendered(
        "agent.yaml.j2",
        agent=container,
        agent_image=image,
        labels=dict(labels),
        has_disks=has_disks,
        shared_folders=shared_folders,
    )
    service: dict[str, Any] = read_yaml(text)
    return service


def agent_rights(*, has_disks: bool) -> dict[str, Any]:
    """Return the rights of a cluster's agent, as arguments of the Docker SDK."""
    service = agent_service("agent", image="", labels={"kafka-chaos.run": ""}, has_disks=has_disks)
    return {name: service.get(name) for name in ("cap_add", "security_opt", "device_cgroup_rules")}

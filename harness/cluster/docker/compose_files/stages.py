"""Start the services of a program in stages, after the cluster.

Jobs that must complete run before the run creates its topics, because a job that creates the same
topics would otherwise fail. The other services start after that, so they find the topics. Those
that depend on the program start last, after it.
"""

from collections.abc import Collection, Mapping

from harness.cluster.docker.compose_files.app_service import AppService
from harness.cluster.docker.compose_files.mounts import Document
from harness.cluster.docker.compose_files.services import with_dependencies

PROFILE = "kafka-chaos-app"
"""The profile of the services that do not start with the cluster."""
JOBS, DEPENDENCIES = "kafka-chaos-jobs", "kafka-chaos-dependencies"
FOLLOWERS = "kafka-chaos-followers"
"""Each stage is a service that does nothing but depend on the others."""

_CONDITIONS = ("service_started", "service_healthy", "service_completed_successfully")


def _plan_stages(
    document: Document, later: Collection[str], app: AppService | None
) -> dict[str, dict[str, str]]:
    """Return each stage's conditions by service, and remove them from the later stages in place.

    Compose would run a job again whenever it starts a service that depends on it.
    """
    services = document["services"]
    programs, followers = (app.programs, app.followers) if app else ({}, frozenset())
    conditions = {name: _CONDITIONS[0] for name in sorted(later) if name not in programs}
    for name in later:
        services[name]["profiles"] = [PROFILE]
        for other, given in (services[name].get("depends_on") or {}).items():
            if other in conditions:
                conditions[other] = max(
                    conditions[other], given["condition"], key=_CONDITIONS.index
                )
    awaited = {name for name in conditions if conditions[name] == _CONDITIONS[-1]}
    jobs = with_dependencies(awaited - followers, services)
    stage_of = {name: JOBS if name in jobs else DEPENDENCIES for name in conditions}
    stage_of |= dict.fromkeys(sorted(followers), FOLLOWERS)
    for name in later:
        for other in set(services[name].get("depends_on") or {}) & set(stage_of):
            if stage_of[other] != stage_of.get(name):
                del services[name]["depends_on"][other]
    return {
        stage: {name: conditions[name] for name in stage_of if stage_of[name] == stage}
        for stage in stage_of.values()
    }


def add_stages(
    document: Document,
    later: Collection[str],
    app: AppService | None,
    *,
    image: str,
    labels: Mapping[str, str],
) -> None:
    for stage, conditions in _plan_stages(document, later, app).items():
        document["services"][stage] = {
            "image": image,
            "entrypoint": ["true"],
            "network_mode": "none",
            "labels": dict(labels),
            "profiles": [PROFILE],
            "depends_on": {name: {"condition": each} for name, each in conditions.items()},
        }

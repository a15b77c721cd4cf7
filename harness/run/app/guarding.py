"""Puts a program and its setup, feed and dump commands under the guard, or says that it cannot."""

from collections.abc import Iterator

from harness.core.app.formats import AppSetup
from harness.core.app.model import AppSpec
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.support.progress import Say
from harness.processes.guarded import why_no_guard
from harness.processes.launchers import launchers_in, privileged_in
from harness.run.context import RunContext
from harness.run.guard.of_cluster import rules_for
from harness.run.guard.server import Guard
from harness.run.parts import Closing

_ADVICE = (
    "Let all of its clients use KAFKA_BOOTSTRAP_SERVERS. Only if it is meant to use the real data "
    "there, give --app-may-reach {address}."
)
_IN_SERVICE = ("docker compose exec", "docker-compose exec")


def name_of(program: AppSpec) -> str:
    """Return what the guard calls a program."""
    return f"The stage {program.name}" if program.name else "The program"


def announce_unguarded(spec: AppSpec, setup: AppSetup, cluster: ClusterSpec, say: Say) -> None:
    """Name what cannot be guarded. On the user's own cluster, raise UsageError without consent."""
    for name, reason in _unguarded(spec, setup, cluster):
        say(_accepted(name, reason, setup, cluster))


def start_guard(spec: AppSpec, setup: AppSetup, context: RunContext) -> Guard:
    """Return the guard of a run, which ends with it."""
    host = context.host_cluster or context.cluster
    rules = rules_for(context.cluster, _ADVICE, hosts=[host])
    known = {name for name, _ in _unguarded(spec, setup, host.spec)}
    known |= {name for name, text in _commands(spec, setup).items() if launchers_in(text)}

    def unguarded(name: str, reason: str) -> None:
        notice = _accepted(name, reason, setup, host.spec)
        if name not in known:
            known.add(name)
            context.progress.say(notice)

    rules.unguarded = unguarded
    guard = Guard(rules, context.give_up)
    context.parts.add(Closing(guard.close))
    return guard


def _commands(spec: AppSpec, setup: AppSetup) -> dict[str, str]:
    programs = {name_of(each): each.command for each in spec.programs if each.command}
    return {**programs, **setup.commands}


def _unguarded(spec: AppSpec, setup: AppSetup, cluster: ClusterSpec) -> Iterator[tuple[str, str]]:
    """Yield the name of each command or service, and the reason."""
    for service in sorted(set(spec.services) & set(cluster.compose_egress)):
        yield f"The service {service}", "--compose-egress gives it a route out of the run"
    commands = _commands(spec, setup)
    if commands and (reason := why_no_guard()):
        yield "Every command", reason
        return
    for name, text in commands.items():
        # The services of the run have packet filters.
        outside = [e for e in launchers_in(text) if not (cluster.compose and e in _IN_SERVICE)]
        if outside:
            yield name, f"`{outside[0]}` starts a process outside the run"
        elif program := privileged_in(text):
            yield name, f"`{program}` needs privileges that the guard would take away"


def _accepted(name: str, reason: str, setup: AppSetup, cluster: ClusterSpec) -> str:
    """Return the notice about a command that is not guarded, or raise UsageError."""
    problem = f"{name} is not guarded against connections to another Kafka: {reason}."
    if cluster.backend.owns_cluster or setup.may_be_unguarded:
        return problem
    raise UsageError(
        f"{problem} A client with settings of its own could then write test records to your real "
        "topics. If it has no such client, or your ACLs prevent that, add --app-unguarded."
    )

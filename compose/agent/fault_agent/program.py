"""The agent's entry point, command dispatch, and the commands that belong to no mechanism."""

import json
import sys
import time
from collections.abc import Sequence
from contextlib import nullcontext
from dataclasses import asdict

from fault_agent import AgentError, UnchangedError, actions, pods, watch
from fault_agent.arguments import call
from fault_agent.leases import Leases, lease_id
from fault_agent.registry import Response, command, declarations, query
from fault_agent.serve import serve


@query
def clock() -> Response:
    return {
        "wall_ns": time.clock_gettime_ns(time.CLOCK_REALTIME),
        "up_ns": time.clock_gettime_ns(time.CLOCK_BOOTTIME),
    }


@query
def leases() -> Response:
    now_ns = time.monotonic_ns()
    return {
        "leases": [
            {
                "id": lease.id,
                "left_s": round((lease.deadline_ns - now_ns) / 1e9, 3),
                "actions": [asdict(action) for action in lease.actions],
            }
            for lease in Leases().all()
        ]
    }


@command
def heal(lease: object = None) -> Response:
    """Heal one lease now, or all."""
    store = Leases()
    names = [lease_id(lease)] if lease is not None else [active.id for active in store.all()]
    results = watch.heal_leases(store, names)
    failed = [asdict(result) for result in results if result.error]
    response: Response = {"healed": [asdict(r) for r in results if not r.error], "failed": failed}
    if failed:
        response["error"] = " ".join(str(result["error"]) for result in failed)
    return response


@command
def self_check(
    container_pid: int, only: tuple[str, ...] | None = None, scratch: str = "plain"
) -> Response:
    """Run the `doctor_check`s for one kind of scratch container: all, or `only` some.

    `pending` lists the other kinds that the selected checks need.
    """
    declared, results, pending = declarations(), [], set()
    for name, check in sorted(declared.checks.items(), key=lambda entry: entry[0].lower()):
        if only is not None and name not in only:
            continue
        if declared.scratch_by_check[name] != scratch:
            pending.add(declared.scratch_by_check[name])
            continue
        error = None
        try:
            check(container_pid)
        except (AgentError, OSError) as failure:
            error = str(failure)
        required = name not in declared.optional_checks
        results.append({"name": name, "required": required, "error": error})
    return {"checks": results, "pending": sorted(pending)}


def perform(name: str, argument: str) -> Response:
    """Run a command with its JSON argument.

    The response has `at_ns`, `error` on failure, and `unchanged` if it is certain that the command
    changed nothing.
    """
    declared = declarations()
    try:
        if name in declared.read_only:
            response = call(declared.handlers[name], json.loads(argument))
        elif name in declared.handlers:
            return _run_once(name, json.loads(argument))
        else:
            names = ", ".join(sorted((*declared.handlers, "serve", "watch")))
            response = {"error": f"There is no command {name!r}; the commands are {names}."}
    except json.JSONDecodeError as error:
        response = {"error": f"The argument is not JSON: {error}."}
    except UnchangedError as error:
        response = {"error": _message(name, error.__cause__ or error), "unchanged": True}
    except (AgentError, OSError) as error:
        response = {"error": _message(name, error)}
    if name in declared.read_only:
        response["unchanged"] = True
    return {"at_ns": time.monotonic_ns()} | response


def _message(name: str, error: BaseException) -> str:
    return f"The kernel refused {name}: {error}." if isinstance(error, OSError) else str(error)


def _run_once(name: str, document: object) -> Response:
    """Run a command, or return the stored response if its request id has been seen before."""
    declared = declarations()
    fields = document if isinstance(document, dict) else {}
    request, lease = fields.get("request"), fields.get("lease")
    is_repeatable = request is not None and lease is not None
    if is_repeatable and (stored := Leases().stored_response(lease_id(lease), request)) is not None:
        return stored
    is_reversible = name in declared.reversible and lease is not None
    with actions.undone_on_failure(lease) if is_reversible else nullcontext():
        response = call(declared.handlers[name], document)
    response = {"at_ns": time.monotonic_ns()} | response
    if is_repeatable:
        Leases().store_response(lease_id(lease), request, response)
    return response


def _respond(name: str, argument: str) -> str:
    pods.note_request()
    return json.dumps(perform(name, argument))


def main(arguments: Sequence[str]) -> int:
    """Run `watch`, `serve` or one command, and return the exit code."""
    # Before `serve` forks, so that the modules are imported only once.
    declarations()
    name = arguments[0] if arguments else ""
    if name == "watch":
        watch.watch(Leases(), watch.stop_on_signals())
        return 0
    if name == "watch-pod":
        pods.watch_in_pod(arguments[1], float(arguments[2]))
        return 0
    if name == "serve":
        serve(sys.stdin.buffer, sys.stdout.buffer, _respond)
        return 0
    response = perform(name, arguments[1] if len(arguments) > 1 else "{}")
    sys.stdout.write(json.dumps(response) + "\n")
    return 1 if "error" in response else 0

"""Imports the clients' modules once, and forks a process for each client.

    python -m workloads.clients.fork_server DESCRIPTOR

A request on that socket is a JSON list: a module, its settings file, and whether the client gets a
session of its own, at a low priority. It carries the client's stdin, stdout and stderr, and a pipe
that gets a line with its pid and one with its exit code.
"""

import importlib
import json
import os
import signal
import socket
import sys
from pathlib import Path
from typing import NoReturn, get_type_hints

from harness.core.clients.library import CLIENT_COMMAND
from harness.host.niceness import lower_priority
from workloads.clients import control, foreign_client
from workloads.clients.client_config import PRODUCER_NICENESS

_MODULES = ("producer", "consumer", "transactor", "group_member", "reader", "app_observer")
_REQUEST_BYTES = 1 << 14


def main() -> None:
    if CLIENT_COMMAND in os.environ:
        foreign_client.stand_in()
    for name in _MODULES:
        importlib.import_module(f"workloads.clients.{name}")
    control.prepare_process(0)
    requests = socket.socket(fileno=int(sys.argv[1]))
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    while (request := socket.recv_fds(requests, _REQUEST_BYTES, 4))[0]:
        if not os.fork():
            requests.close()
            module, settings, is_apart = json.loads(request[0])
            _supervise(module, settings, is_apart=is_apart, descriptors=request[1])
        for descriptor in request[1]:
            os.close(descriptor)


def _supervise(module: str, settings: str, *, is_apart: bool, descriptors: list[int]) -> NoReturn:
    *stdio, status = descriptors
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    if not (pid := os.fork()):
        if is_apart:
            os.setsid()
            lower_priority(PRODUCER_NICENESS)
        else:
            os.setpgid(0, 0)
        os.write(status, b"%d\n" % os.getpid())
        for number, descriptor in enumerate(stdio):
            os.dup2(descriptor, number)
        for descriptor in descriptors:
            os.close(descriptor)
        run = importlib.import_module(module).run
        kind = get_type_hints(run)["settings"]
        control.exit_now(control.serve(run, kind, Path(settings), (0, 1)))
    try:
        for descriptor in stdio:
            os.close(descriptor)
        os.write(status, b"%d\n" % os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
    finally:
        os._exit(0)


if __name__ == "__main__":
    main()

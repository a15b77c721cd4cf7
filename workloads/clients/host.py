"""Runs several clients as threads of one process, each with its own control channel and history.

    python -m workloads.clients.host CLIENTS

CLIENTS is a JSON list. Each entry has a client's `module` and `settings` file, and the descriptors
of its `commands`, of its `replies`, and to which its exit code is written (`status`).
"""

import gc
import importlib
import json
import os
import sys
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, NoReturn, get_type_hints

from workloads.clients.client_config import PRODUCER_NICENESS
from workloads.clients.control import Control, exit_now, prepare_process, serve


def main() -> NoReturn:
    clients = json.loads(sys.argv[1])
    runs = [importlib.import_module(client["module"]).run for client in clients]
    role = json.loads(Path(clients[0]["settings"]).read_text())["role"]
    prepare_process(PRODUCER_NICENESS if role == "producer" else 0)
    threads = [
        threading.Thread(target=_run, args=(run, client), name=Path(client["settings"]).stem)
        for run, client in zip(runs, clients, strict=True)
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    exit_now(0)


def _run(run: Callable[[Any, Control], None], client: Mapping[str, Any]) -> None:
    kind = get_type_hints(run)["settings"]
    channel = client["commands"], client["replies"]
    code = serve(run, kind, Path(client["settings"]), channel)
    # Collecting this client would run librdkafka's cleanup, which can block another thread.
    gc.disable()
    # The harness may have died.
    with suppress(BrokenPipeError):
        os.write(client["status"], bytes([code]))
    os.close(client["replies"])


if __name__ == "__main__":
    main()

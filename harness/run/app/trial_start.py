"""Starts the program once before any input, to see that it connects to the gateway."""

import time

from harness.core.errors import UsageError
from harness.core.proxy_rule import GatewayRule
from harness.core.wait import occurs
from harness.journals.app import program_folder
from harness.run.app import readiness
from harness.run.app.command_runtime import log_file
from harness.run.app.session import AppSession
from harness.run.context import RunContext

_POLL_S = 0.05


def try_connection(app: AppSession, context: RunContext) -> None:
    """Kill the instance at its first request, which reaches no broker.

    Raises:
        UsageError: it has not come through the gateway, or has connected to another Kafka.
    """
    runtime, entrance = app.runtime, app.entrance or context.cluster.open_entrance()
    rule, begin_s = GatewayRule(entrance), time.monotonic()

    def has_connected() -> bool:
        return bool((rule.journal() or {}).get("hits"))

    def is_decided() -> bool:
        app.outside_peers.check()
        return has_connected() or runtime.exit_code(0) is not None

    rule.arm({"effect": "silence"})
    runtime.start(0)
    try:
        occurs(
            is_decided, timeout_s=app.spec.ready_within_s, interval_s=_POLL_S, stop=context.stop,
            what="the program to connect to the gateway",
        )  # fmt: skip
        has_exited = runtime.exit_code(0) is not None
    finally:
        runtime.close()
        rule.disarm()
    runtime.wipe(0)
    if not (has_connected() or context.stop.is_set()):
        lines = [
            f"The program did not connect to the run's gateway within "
            f"{time.monotonic() - begin_s:.0f} s, so no input was sent."
            f"{' It has exited, so read its log first.' * has_exited} It must take the brokers "
            "from KAFKA_BOOTSTRAP_SERVERS and its CA from KAFKA_SSL_CA_LOCATION or "
            "KAFKA_CLIENT_PROPERTIES, and connect when it starts. If it only starts slowly, raise "
            "--app-ready-within.",
            *(f"  {line}" for line in entrance.gateway.warnings()),
            *readiness.log_tail(log_file(context.run_dir.path / program_folder(app.spec.name), 0)),
        ]
        raise UsageError(app.named("\n".join(lines)))

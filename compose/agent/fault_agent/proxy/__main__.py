"""Run the proxy, and take it out of the path if it ever exits."""

import asyncio
import os
from pathlib import Path

from fault_agent.probe import enter_network
from fault_agent.proxy.server import Redirected, serve
from fault_agent.proxy_commands import control_path, remove_all_routes
from harness.gateway.codec import Codec

if __name__ == "__main__":
    if worker := os.fork():
        os.waitpid(worker, 0)
        remove_all_routes()
    else:
        codec = Codec(Path("/opt/kafka-chaos/kafka-messages.json"))
        # All addresses of a broker's container; Docker does not publish the port.
        asyncio.run(serve(Redirected(codec, enter_network, "0.0.0.0"), control_path()))  # noqa: S104

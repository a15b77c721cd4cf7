"""`stuck_client` as a module that can share a process."""

from tests.clients.stuck_client import block_for_ever
from workloads.clients.settings import ClientSettings


def run(settings: ClientSettings, control):
    block_for_ever(settings, control)

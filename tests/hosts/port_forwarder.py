"""Forwards an engine's published ports to this loopback, as Docker Desktop does.

python port_forwarder.py NETWORK_NAMESPACE
"""

import ctypes
import socket
import sys
import threading
from contextlib import suppress

import docker

CLONE_NEWNET = 0x40000000


def in_thread(target, *arguments):
    threading.Thread(target=target, args=arguments, daemon=True).start()


def copy(source, target):
    with suppress(OSError):
        while data := source.recv(1 << 18):
            target.sendall(data)
    with suppress(OSError):
        target.shutdown(socket.SHUT_WR)


def carry(client, port):
    with client, open(sys.argv[1]) as namespace, suppress(OSError):
        assert ctypes.CDLL(None).setns(namespace.fileno(), CLONE_NEWNET) == 0
        with socket.create_connection(("127.0.0.1", port)) as server:
            for each in (client, server):
                each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            in_thread(copy, client, server)
            copy(server, client)


def accept(listener):
    with listener, suppress(OSError):
        while True:
            in_thread(carry, listener.accept()[0], listener.getsockname()[1])


def main():
    engine, listeners = docker.from_env(), {}
    for event in engine.events(decode=True, filters={"event": ["create", "destroy"]}):
        container = event["Actor"]["ID"]
        for listener in listeners.pop(container, ()):
            listener.shutdown(socket.SHUT_RDWR)
        if (event["Type"], event["Action"]) == ("container", "create"):
            with suppress(OSError):
                ports = engine.api.inspect_container(container)["HostConfig"]["PortBindings"] or {}
                for binding in (each for own in ports.values() for each in own):
                    listener = socket.create_server(("127.0.0.1", int(binding["HostPort"])))
                    listeners.setdefault(container, []).append(listener)
                    in_thread(accept, listener)


if __name__ == "__main__":
    main()

"""Holds each connect() of a process and its descendants until it has been decided.

It uses seccomp's user notification (seccomp_unotify(2)), which needs Linux 5.5 and no privileges.
It guards against mistakes, and not against a program that tries to get round it.
"""

import ctypes
import errno
import fcntl
import os
import platform
import queue
import select
import socket
import struct
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Literal, NamedTuple, TypeVar

_Started = TypeVar("_Started")


@dataclass(frozen=True, slots=True)
class Peer:
    """Where a process connects to. `address` is an IP address or a path.

    The kind is "unknown" if the memory of the process may not be read. `thread` is the id of
    the one that connects.
    """

    kind: Literal["tcp", "unix", "unknown"]
    address: str = ""
    port: int = 0
    thread: int = field(default=0, compare=False)


Decide = Callable[[Peer], int]
"""Returns 0 to permit this and later connections to a peer, or the errno that the call gets."""


class _Calls(NamedTuple):
    """An architecture's AUDIT_ARCH value, and the numbers of its system calls."""

    architecture: int
    seccomp: int
    connect: int
    sendto: int
    sendmsg: int
    io_uring_setup: int = 425


_CALLS = {
    "x86_64": _Calls(0xC000003E, seccomp=317, connect=42, sendto=44, sendmsg=46),
    "aarch64": _Calls(0xC00000B7, seccomp=277, connect=203, sendto=206, sendmsg=211),
}
_FIRST_LINUX = (5, 5)
_PR_SET_NO_NEW_PRIVS, _SET_MODE_FILTER = 38, 1
_SPEC_ALLOW, _NEW_LISTENER, _WAIT_KILLABLE_RECV = 4, 8, 32
_LOAD, _IF_EQUAL, _IF_SET, _RETURN = 0x20, 0x15, 0x45, 0x06
_ALLOW, _NOTIFY, _FAIL = 0x7FFF0000, 0x7FC00000, 0x00050000
_NUMBER_AT, _ARCHITECTURE_AT, _ARGUMENTS_AT = 0, 4, 16
_MSG_FASTOPEN = 0x20000000
_RECEIVE, _RESPOND, _IS_VALID, _CONTINUE = 0xC0502100, 0xC0182101, 0x80082102, 1
_REQUEST, _RESPONSE = struct.Struct("QIIiIQ6Q"), struct.Struct("QqiI")
_MAX_ADDRESS_BYTES = 128


def start_filtered(start: Callable[[], _Started], decide: Decide) -> _Started:
    """Call `start`, and decide each connection of the processes that it starts.

    Once this process has ended, all of their connections fail. Raises OSError if the machine has no
    such filter.
    """
    listeners = queue.SimpleQueue[int | None]()
    results = queue.SimpleQueue[_Started | Exception]()

    def install_and_start() -> None:
        try:
            listeners.put(_install())
            results.put(start())
        except Exception as error:  # noqa: BLE001 (the caller raises it)
            listeners.put(None)
            results.put(error)

    # A filter applies to one thread and to what it starts, so the others can still connect.
    threading.Thread(target=install_and_start, name="filtered start").start()
    if (listener := listeners.get()) is not None:
        threading.Thread(target=_serve, args=(listener, decide), daemon=True).start()
    if isinstance(result := results.get(), Exception):
        raise result
    return result


def _install() -> int:
    """Install the filter in this thread, and return the descriptor of its notifications."""
    libc, calls = ctypes.CDLL(None, use_errno=True), _CALLS.get(platform.machine())
    if not hasattr(libc, "prctl") or calls is None:
        raise OSError(errno.ENOSYS, "that needs Linux on x86-64 or arm64")
    major, minor = os.uname().release.replace("-", ".").split(".")[:2]
    if (int(major), int(minor)) < _FIRST_LINUX:
        raise OSError(errno.ENOSYS, "that needs Linux 5.5 or later")
    instructions = _program(calls)
    code = ctypes.create_string_buffer(b"".join(instructions))
    program = struct.pack("HP", len(instructions), ctypes.addressof(code))
    libc.prctl(_PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
    # Linux 5.19 can keep signals from interrupting a call, which few programs expect of connect().
    for flags in (_WAIT_KILLABLE_RECV, 0):
        flags |= _NEW_LISTENER | _SPEC_ALLOW
        if (listener := libc.syscall(calls.seccomp, _SET_MODE_FILTER, flags, program)) >= 0:
            return int(listener)
    raise OSError(error := ctypes.get_errno(), f"seccomp failed: {os.strerror(error)}")


def _program(calls: _Calls) -> list[bytes]:
    """Return the BPF instructions. io_uring and TCP Fast Open would connect without connect()."""

    def step(operation: int, value: int, *, if_true: int = 0, if_false: int = 0) -> bytes:
        return struct.pack("HBBI", operation, if_true, if_false, value)

    def for_call(number: int, *steps: bytes) -> list[bytes]:
        return [step(_IF_EQUAL, number, if_false=len(steps)), *steps]

    def without_fast_open(flags_argument: int) -> list[bytes]:
        return [
            step(_LOAD, _ARGUMENTS_AT + 8 * flags_argument),
            step(_IF_SET, _MSG_FASTOPEN, if_false=1),
            step(_RETURN, _FAIL | errno.EOPNOTSUPP),
            step(_RETURN, _ALLOW),
        ]

    return [
        step(_LOAD, _ARCHITECTURE_AT),
        step(_IF_EQUAL, calls.architecture, if_true=1),
        step(_RETURN, _ALLOW),
        step(_LOAD, _NUMBER_AT),
        *for_call(calls.connect, step(_RETURN, _NOTIFY)),
        *for_call(calls.io_uring_setup, step(_RETURN, _FAIL | errno.ENOSYS)),
        *for_call(calls.sendto, *without_fast_open(3)),
        *for_call(calls.sendmsg, *without_fast_open(2)),
        step(_RETURN, _ALLOW),
    ]


def _serve(listener: int, decide: Decide) -> None:
    """Respond to the notifications until the last filtered process has ended."""
    permitted: set[Peer] = set()
    deciding: list[threading.Thread] = []

    def decide_and_respond(identity: int, peer: Peer) -> None:
        error = errno.ECONNREFUSED
        try:
            if not (error := decide(peer)):
                permitted.add(peer)
        finally:
            _respond(listener, identity, error)

    (readable := select.poll()).register(listener, select.POLLIN)
    while readable.poll()[0][1] & select.POLLIN:
        request = bytearray(_REQUEST.size)
        try:
            fcntl.ioctl(listener, _RECEIVE, request)
        except (FileNotFoundError, InterruptedError):
            continue
        identity, thread, _, _, _, _, descriptor, pointer, size, *_ = _REQUEST.unpack(request)
        peer = _peer_of(thread, descriptor & 0xFFFFFFFF, pointer, size & 0xFFFFFFFF)
        if peer is None or peer in permitted:
            _respond(listener, identity, 0)
            continue
        if not _is_waiting(listener, identity):
            continue
        peer = replace(peer, thread=thread)
        # A slow decision must not delay the other connections.
        deciding = [each for each in deciding if each.is_alive()]
        deciding += [
            threading.Thread(target=decide_and_respond, args=(identity, peer), daemon=True)
        ]
        deciding[-1].start()
    for each in deciding:
        each.join()
    os.close(listener)


def _is_waiting(listener: int, identity: int) -> bool:
    """The memory of a process that has just been killed cannot be read, which means nothing."""
    with suppress(FileNotFoundError):
        fcntl.ioctl(listener, _IS_VALID, struct.pack("Q", identity))
        return True
    return False


def _respond(listener: int, identity: int, error: int) -> None:
    # The process may have been killed meanwhile.
    with suppress(FileNotFoundError):
        fcntl.ioctl(
            listener, _RESPOND, _RESPONSE.pack(identity, 0, -error, 0 if error else _CONTINUE)
        )


def _peer_of(thread: int, descriptor: int, pointer: int, size: int) -> Peer | None:
    """Return None for a call that cannot open a stream, such as that of a resolver over UDP."""
    try:
        protocol = os.getxattr(f"/proc/{thread}/fd/{descriptor}", "system.sockprotoname")
        with open(f"/proc/{thread}/mem", "rb", buffering=0) as memory:
            raw = os.pread(memory.fileno(), min(size, _MAX_ADDRESS_BYTES), pointer)
    except FileNotFoundError:
        # The kernel rejects a descriptor that is closed.
        return None if os.path.exists(f"/proc/{thread}") else Peer("unknown")
    except (OSError, OverflowError):
        return Peer("unknown")
    raw = raw.ljust(_MAX_ADDRESS_BYTES, b"\0")
    family, port = int.from_bytes(raw[:2], sys.byteorder), int.from_bytes(raw[2:4], "big")
    if family == socket.AF_UNIX:
        return Peer("unix", os.fsdecode(raw[2:].partition(b"\0")[0]))
    if b"TCP" not in protocol or family not in (socket.AF_INET, socket.AF_INET6):
        return None
    address = raw[4:8] if family == socket.AF_INET else raw[8:24]
    # A JVM connects to an IPv4 address through an IPv6 socket.
    return Peer("tcp", socket.inet_ntop(family, address).removeprefix("::ffff:"), port)

"""`holder.py PID` traces a process, so that its parent learns of its exit only when this one ends.

It starts after a line on stdin. It closes stdout once it traces the process, or prints why not.
Signals pass through. If it is killed, the kernel ends the tracing, so no hold outlives the agent.

Source: ptrace(2), "Real parent".
"""

import ctypes
import os
import signal
import sys

_CONTINUE, _SEIZE, _LISTEN = 7, 0x4206, 0x4208
_GROUP_STOP = 128


def hold(pid: int) -> None:
    libc = ctypes.CDLL(None, use_errno=True)
    libc.ptrace.argtypes = (ctypes.c_long, ctypes.c_long, ctypes.c_void_p, ctypes.c_void_p)
    if libc.ptrace(_SEIZE, pid, None, None):
        sys.stdout.write(os.strerror(ctypes.get_errno()))
        return
    os.close(sys.stdout.fileno())
    # WNOWAIT leaves an exit unreported to the parent.
    while stop := os.waitid(os.P_PID, pid, os.WEXITED | os.WSTOPPED | os.WNOWAIT):
        if stop.si_code != os.CLD_TRAPPED:
            break
        event, number = divmod(stop.si_status, 256)
        is_stopped = event == _GROUP_STOP and number != signal.SIGTRAP
        libc.ptrace(_LISTEN if is_stopped else _CONTINUE, pid, None, 0 if event else number)
    signal.pause()


if __name__ == "__main__" and sys.stdin.readline():
    hold(int(sys.argv[1]))

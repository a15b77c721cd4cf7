"""Tells a crash, which only a defect causes, from an exit that a program has chosen.

An exception that ends a program is no crash, because that is an ordinary way to stop.
"""

import re
import signal

OUTPUT_BYTES = 1 << 20
"""How much of the end of a program's output is needed. Go may print every goroutine."""

_FAULTS = (signal.SIGSEGV, signal.SIGBUS, signal.SIGILL, signal.SIGFPE)
_SIGNALLED = 128
_BEFORE_ABORT = re.compile(
    r"(?m)^(?:.*: Assertion [`'].*' failed\.|\*\*\* \S+:\d+:\w+: assert: .*"
    r"|# +SIG(?:SEGV|BUS|ILL|FPE) \(0x\w+\).*|double free or corruption.*"
    r"|Assertion failed: .*|(?:free|malloc|realloc)\(\): .*|corrupted (?:size|double-linked).*)$"
)
"""From the C library, librdkafka and the JVM. Without such a line, `abort()` may be deliberate."""
_DELIBERATE = re.compile(
    r"(?im)^(?:unhandled exception|terminate called|process terminated\.|.*out of memory"
    r"|thread .* panicked at )"
)
_LAST_LINES = 200
"""In the first process of a container, `abort()` ends with SIGSEGV, after one of those lines."""
_GO_EXIT = 2
_GO_SIGNAL = re.compile(r"(?m)^SIG(?:SEGV|BUS|ILL|FPE): .*(?=\nPC=)")
_GO_END = re.compile(r"(?m)^(?:panic|fatal error): .*(?=\n(?:.*\n){0,8}?goroutine \d+ )")
_GO_DEFECT = re.compile(
    r"(?:panic|fatal error): (?:runtime error: |sync: |concurrent map |interface conversion: "
    r"|all goroutines are asleep|(?:send on|close of) (?:closed|nil) channel"
    r"|assignment to entry in nil map)"
)
"""The runtime raises these. A program may itself call `panic` with an error that it cannot fix."""
_MAX_LENGTH = 200


def crash_of(exit_code: int, output: str) -> str:
    """Return what shows that a process crashed, or "". 128 + n is the exit code of signal n."""
    number, end = exit_code - _SIGNALLED, "\n".join(output.splitlines()[-_LAST_LINES:])
    if number in _FAULTS and not (number == signal.SIGSEGV and _DELIBERATE.search(end)):
        return signal.Signals(number).name
    if number == signal.SIGABRT:
        lines = _BEFORE_ABORT.findall(output)
    # `go run` exits with 1, and prints the program's status.
    elif exit_code == _GO_EXIT or output.endswith(f"exit status {_GO_EXIT}\n"):
        lines = [line for line in _GO_END.findall(output)[-1:] if _GO_DEFECT.match(line)]
        lines = lines or _GO_SIGNAL.findall(output)
    else:
        lines = []
    return lines[-1].strip("#* ")[:_MAX_LENGTH] if lines else ""

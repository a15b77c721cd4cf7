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
    r"|Assertion failed: .*|\w*(?:free|alloc|_chunk|tcache)\w*\(\): (?!.*out of memory).*"
    r"|corrupted (?:size|double-linked).*|invalid (?:fastbin entry|chunk size).*"
    r"|\*\*\* .* \*\*\*: .*terminated|\*\*\* Error in `.*|Fatal glibc error: (?!.*memory).*"
    r"|The futex facility returned .*|pure virtual method called)$"
)
"""From the C library, librdkafka and the JVM. Without such a line, `abort()` may be deliberate."""
_DELIBERATE = re.compile(
    r"(?im)^(?:unhandled exception|terminate called|process terminated\.|.*out of memory"
    r"|thread .* panicked at )"
)
_LAST_LINES = 200
"""In the first process of a container, `abort()` ends with SIGSEGV, after one of those lines."""
_REPORTED_FAULT = re.compile(r"(?m)^(?:Fatal Python error: )?Segmentation fault")
"""A shell or Python prints this. After an abort, either has printed "Aborted" first."""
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


def crash_of(exit_code: int, output: str, *, is_first_process: bool = False) -> str:
    """Return what shows that a process crashed, or "". 128 + n is the exit code of signal n.

    `is_first_process` is true if it may have had pid 1 in a container.
    """
    number = exit_code - _SIGNALLED
    if number == signal.SIGSEGV and is_first_process and _has_aborted(output):
        number = signal.SIGABRT
    if number in _FAULTS:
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


def _has_aborted(output: str) -> bool:
    end = "\n".join(output.splitlines()[-_LAST_LINES:])
    return bool(_DELIBERATE.search(end)) and ("Aborted" in end or not _REPORTED_FAULT.search(end))

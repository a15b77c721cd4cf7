"""With this folder on PYTHONPATH, Python code finds neither /proc nor prctl, as on macOS.

psutil still reads /proc, because it has its own implementation for macOS.
"""

import errno
import os
import sys


def _refuse(path):
    frame = sys._getframe()
    while frame and not frame.f_globals.get("__name__", "").startswith("psutil"):
        frame = frame.f_back
    if frame is None:
        raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), path)


def _is_in_proc(path):
    return isinstance(path, str | bytes | os.PathLike) and f"{os.fsdecode(path)}/".startswith(
        "/proc/"
    )


def _audit(event, arguments):
    if event in ("open", "os.listdir", "os.scandir") and _is_in_proc(arguments[0]):
        _refuse(arguments[0])
    elif event == "ctypes.dlsym" and arguments[1] == "prctl":
        raise AttributeError("prctl")


def _hiding(function):
    def hidden(path, *arguments, **options):
        if _is_in_proc(path):
            _refuse(path)
        return function(path, *arguments, **options)

    for capable in (os.supports_dir_fd, os.supports_fd, os.supports_follow_symlinks):
        if function in capable:
            capable.add(hidden)
    return hidden


sys.addaudithook(_audit)
os.stat, os.readlink = _hiding(os.stat), _hiding(os.readlink)

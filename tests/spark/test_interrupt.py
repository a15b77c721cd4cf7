"""Ctrl-C at any moment of a command that uses Spark, also twice, prints no traceback."""

import signal
import subprocess
import sys
from contextlib import suppress

import pytest

pytestmark = pytest.mark.nightly


@pytest.mark.parametrize("after_s", [0.4, 1.5, 4, 7, 10, 13])
def test_two_interrupts_of_a_verification(tmp_path, after_s):
    history = tmp_path / "history.edn"
    line = "{:type :%s, :f :send, :value [[:send 0 %s]], :process 0, :time %d, :index %d}\n"
    with history.open("w") as file:
        for n in range(200_000):
            file.write(line % ("invoke", n, 2 * n, 2 * n))
            file.write(line % ("ok", f"[{n} {n}]", 2 * n + 1, 2 * n + 1))
    command = [sys.executable, "-m", "kafka_chaos", "verify", str(history)]

    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as process:
        for wait_s in (after_s, 0.2):
            with suppress(subprocess.TimeoutExpired):
                process.wait(wait_s)
            process.send_signal(signal.SIGINT)
        output = process.communicate(timeout=120)[1]

    assert "Traceback" not in output, output
    assert "Internal error" not in output, output

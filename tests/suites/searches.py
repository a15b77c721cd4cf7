"""Runs the commands of searches in a folder."""

import subprocess
import sys


def command(folder, words):
    return subprocess.run(
        [sys.executable, "-m", "kafka_chaos", *words.split()],
        cwd=folder,
        capture_output=True,
        text=True,
        check=False,
    )

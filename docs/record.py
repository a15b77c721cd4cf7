"""`record.py FILE.svg COMMAND…` runs a command, and writes its console as an animation."""

import html
import shlex
import subprocess
import sys
import textwrap
import time
from pathlib import Path

SPEED, REST_S, COLUMNS = 6, 15, 120
LINE_PX, COLUMN_PX, MARGIN_PX = 17, 7.9, 14


def console_of(command: list[str]) -> list[tuple[float, str]]:
    """Return each line with the seconds after which it appeared."""
    began_s = time.monotonic()
    lines = [(0.0, f"$ {shlex.join(command)}    # played {SPEED} times as fast")]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as process:  # noqa: S603 (the caller's command)
        for line in process.stderr or ():
            shown = line.rstrip().replace(f"{Path.cwd()}/", "")
            parts = textwrap.wrap(shown, COLUMNS, subsequent_indent=" " * 6)
            lines += [(time.monotonic() - began_s, part) for part in parts]
    if process.returncode not in (0, 1):
        sys.exit(f"The run gave no verdict to show: exit code {process.returncode}.")
    return lines


def animation_of(lines: list[tuple[float, str]]) -> str:
    total_s = lines[-1][0] / SPEED + REST_S
    rows = [
        f'<text x="{MARGIN_PX}" y="{MARGIN_PX + LINE_PX * number}" xml:space="preserve">'
        f'{html.escape(text)}<animate attributeName="opacity" calcMode="discrete" values="0;1" '
        f'keyTimes="0;{at_s / SPEED / total_s:.3f}" dur="{total_s:.1f}s" repeatCount="indefinite"/>'
        "</text>\n"
        for number, (at_s, text) in enumerate(lines, start=1)
    ]
    width, height = COLUMN_PX * COLUMNS + 2 * MARGIN_PX, LINE_PX * len(lines) + 3 * MARGIN_PX
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width:.0f} {height}" '
        'font-family="monospace" font-size="13" fill="#e6e6e6">\n'
        f'<rect width="100%" height="100%" rx="6" fill="#1e1e1e"/>\n{"".join(rows)}</svg>\n'
    )


if __name__ == "__main__":
    Path(sys.argv[1]).write_text(animation_of(console_of(sys.argv[2:])), encoding="utf-8")

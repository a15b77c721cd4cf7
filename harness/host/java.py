"""Find the Java that Spark runs on."""

import os
import re
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

from harness.core.errors import EnvironmentBroken

OLDEST_JAVA = 17

_USUAL_PLACES = (
    "/usr/lib/jvm/default-java",
    "/usr/lib/jvm/java-[12][0-9]-openjdk*",
    "/usr/lib/jvm/temurin-[12][0-9]-*",
    # Homebrew puts none of these on the PATH.
    "/opt/homebrew/opt/openjdk*",
    "/usr/local/opt/openjdk*",
)
_VERSION = re.compile(r'version "(?:1\.)?(\d+)')
_HOME = re.compile(r"^\s*java\.home = (.+)$", re.MULTILINE)
_START_S = 120


@dataclass(frozen=True, slots=True)
class Java:
    """`program` is in the `bin` folder of the installation."""

    program: Path
    version: int


def find_java() -> Java:
    """Return a Java 17 or later from JAVA_HOME, the PATH or the usual locations.

    Raises:
        EnvironmentBroken: none was found.
    """
    home = os.environ.get("JAVA_HOME")
    usual = [
        program
        for place in map(Path, _USUAL_PLACES)
        for program in sorted(place.parent.glob(f"{place.name}/bin/java"))
    ]
    candidates = (home and Path(home, "bin", "java"), shutil.which("java"), *usual)
    too_old = []
    for java in filter(None, (_inspect(Path(each)) for each in candidates if each)):
        if java.version >= OLDEST_JAVA:
            return java
        too_old.append(f"{java.program} is version {java.version}")
    tried = "; ".join(dict.fromkeys(too_old)) or "no Java was found"
    raise EnvironmentBroken(
        f"The verifier needs Java {OLDEST_JAVA} or later, and {tried}: install a JRE (Debian: "
        "apt-get install openjdk-17-jre-headless; macOS: brew install openjdk@17) or set JAVA_HOME."
    )


def _inspect(program: Path) -> Java | None:
    """Ask a program for its installation, since it may be macOS's stub or a manager's shim."""
    try:
        process = subprocess.run(  # noqa: S603  (the path is not untrusted input)
            [str(program), "-XshowSettings:properties", "-version"],
            capture_output=True,
            text=True,
            errors="replace",
            timeout=_START_S,
            check=False,
        )
    except (OSError, subprocess.TimeoutExpired):
        return None
    output = process.stderr + process.stdout
    version, home = _VERSION.search(output), _HOME.search(output)
    if version is None:
        return None
    return Java(Path(home[1], "bin", "java") if home else program, int(version[1]))

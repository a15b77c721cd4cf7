"""The Java agent of `gc_pause`, in a JVM of its own."""

import subprocess
from pathlib import Path

import pytest

from tests.suites.commands import require

SOURCES = Path(__file__).parents[2] / "compose/agent/gcstorm"
MAIN = """
public class Main {
    public static void main(String[] arguments) throws InterruptedException {
        GcStorm.agentmain("500:1:0:60000");
        for (Thread thread : Thread.getAllStackTraces().keySet()) {
            if (thread.getName().equals("kafka-chaos-gc-storm")) thread.join();
        }
    }
}
"""


@pytest.mark.nightly
def test_the_deepest_stack_fits_on_a_machine_that_collects_quickly(tmp_path):
    require("javac", "default-jdk-headless")
    (tmp_path / "Main.java").write_text(MAIN)
    sources = [tmp_path / "Main.java", *SOURCES.glob("*.java")]
    subprocess.run(["javac", "-d", tmp_path, *sources], check=True)
    # This collector does nothing, so the agent goes to its limit at once.
    flags = ["-XX:+UnlockExperimentalVMOptions", "-XX:+UseEpsilonGC"]

    done = subprocess.run(
        ["java", *flags, "-cp", tmp_path, "Main"], capture_output=True, text=True, check=True
    )

    assert done.stderr == ""

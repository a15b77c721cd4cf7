"""The commands in the README and docs, their input files, and the commands that no test runs."""

import re
import shutil
from collections.abc import Iterator, Mapping
from pathlib import Path

from tests import tool_logs

ROOT = Path(__file__).resolve().parents[1]
DOCUMENTS = (ROOT / "README.md", ROOT / "CONTRIBUTING.md", *sorted((ROOT / "docs").rglob("*.md")))

RUNS = (
    r"kafka-chaos run",
    r"kafka-chaos run leader_cut_and_kill --acks all --seed 11",
    r"kafka-chaos run --again runs/latest",
    r"kafka-chaos run --plan plan\.json",
    r"kafka-chaos run .*retry\.backoff\.ms=6000 .*",
)
"""The runs that a test executes. The gate builds the plans of the others."""

HOURS = "takes too long; tests/suites has a shorter version"
THEIRS = "needs the reader's cluster or build; tests/suites has a substitute"
FOUND = "needs a run that has found something"
UNTIL_CTRL_C = "runs until Ctrl-C: tests/suites/test_up.py"
STORAGE = "needs HDFS, YARN or S3: tests/suites/test_hdfs.py, test_yarn.py and test_s3.py"

NOT_RUN: Mapping[str, str] = {
    r"make \w.*": "is the gate, or a part of it",
    r"kafka-chaos (nightly|search|bench|init)\b.*": HOURS,
    r"kafka-chaos claims run .*--all\b.*": HOURS,
    r"kafka-chaos matrix --acks 0,1,all .*": HOURS,
    r"kafka-chaos matrix --guarantees .*": HOURS,
    r"kafka-chaos validate --client-cmd .*": "tests/clients/test_protocol_check.py runs it",
    r"kafka-chaos verify .*--app-expect.*": "needs the run of a program with queries",
    r"kafka-chaos .*--bootstrap .*": THEIRS,
    r"kafka-chaos .*--kubernetes .*": "tests/kubernetes runs these",
    r"kafka-chaos (shrink|bisect|compare) .*": FOUND,
    r"kafka-chaos index\b.*": "needs a night: tests/suites/test_runs.py",
    r"kafka-chaos .* --coverage": "tests/suites/test_coverage.py",
    r"kafka-chaos report .* --bug-report": FOUND,
    r"kafka-chaos up\b.*": UNTIL_CTRL_C,
    r"kafka-chaos claims run kip101-hw-truncation-loss --kafka .*": "tests/suites/test_claims.py",
    r"kafka-chaos claims run .*--step.*": "waits for a key before each step",
    r"kafka-chaos claims (run|show) orderly-handover": "needs the claim that the tutorial writes",
    r"kafka-chaos .*(hdfs://|s3://|yarn).*": STORAGE,
    r"kafka-chaos heal": "would heal what other tests break",
    r"kafka-chaos clean": "would remove what other tests use",
}
"""Why another command is not run, by a pattern that matches the whole command."""

EXIT_CODES: Mapping[str, int] = {
    # Finding 10 loses a committed record.
    r"kafka-chaos run .*retry\.backoff\.ms=6000 .*": 1,
}
"""The commands that must not exit with 0."""


def expected_exit_code(command: str) -> int:
    return next((code for each, code in EXIT_CODES.items() if re.fullmatch(each, command)), 0)


def shown() -> Iterator[str]:
    """Yield each command that a code block shows, once, without its comment."""
    seen = set()
    for document in DOCUMENTS:
        text = document.read_text(encoding="utf-8")
        for line in re.findall(r"^ {4}(?:\$ )?((?:make|kafka-chaos) .*)$", text, re.MULTILINE):
            command = re.split(r"\s+#\s|\s{3,}", line)[0].strip()
            if command not in seen:
                seen.add(command)
                yield command


def why_not_run(command: str) -> str | None:
    """Return why no test runs a command unchanged, or None if one does."""
    if command.split()[:2] == ["kafka-chaos", "run"]:
        is_run = any(re.fullmatch(pattern, command) for pattern in RUNS)
        return None if is_run else "the gate builds its plan"
    for pattern, why in NOT_RUN.items():
        if re.fullmatch(pattern, command):
            return why
    return None


def run() -> list[str]:
    """Return the commands that are run, in the order of the documents."""
    return [command for command in shown() if why_not_run(command) is None]


def write_inputs(folder):
    """Give a folder the files that the commands read, and the checkout's `examples` and `tests`."""
    for name in ("examples", "tests"):
        (folder / name).symlink_to(ROOT / name)
    history = ROOT / "tests" / "spark" / "histories" / "clean.jsonl"
    for name in ("history", "a", "b"):
        shutil.copyfile(history, folder / f"{name}.jsonl")
    produced = tool_logs.whole(*tool_logs.same(tool_logs.acked, 0, 1, 2))
    consumed = tool_logs.whole(*tool_logs.same(tool_logs.read, 0, 1, 2))
    logs = {"producer-1": produced, "consumer-1": consumed, "both": produced + consumed}
    for name, lines in logs.items():
        (folder / f"{name}.log").write_text("".join(f"{line}\n" for line in lines))

"""Measure how many ordinary bugs the checklist finds, and whether it accuses correct programs.

Usage: `kafka-chaos bench checklist [NAME…]`. Each of 25 programs has one bug and a corrected twin.
The goal is that at most one bug is missed, and that every twin is VALID. All but three keep
their library's default timeouts. Identical twins run once, and runs that are in `--store` already
are not repeated. With `--alone`, a wrong program gets only its expected case, which saves an hour.
The Java programs need Maven and a JDK.

With `--imitated`, each program whose case the gateway can imitate gets that case twice: with the
real fault, and on `--bootstrap`. The goal is that the results are the same.

With `--lanes N`, each program without a dump runs with and without `--app-lanes N`, for the same
goal. With `--alone` as well, both variants get the expected case and two short ones.
"""

import argparse
import json
import shlex
import subprocess
import sys
from dataclasses import dataclass
from itertools import product
from pathlib import Path

from harness.core.app.case import CASES
from kafka_chaos import launch
from tests.bench._goals import Goal, exit_code

_FOLDER = Path(__file__).with_name("programs")
_TARGET = _FOLDER / "java" / "target"
_JAVA = [
    "java",
    "-Xmx128m",
    "-XX:TieredStopAtLevel=1",
    "-cp",
    f"{_TARGET}/classes:{_TARGET}/dependency/*",
]
_MAIN_CLASSES = {"java": "Billing", "streams": "CustomerJoin"}
_COMMANDS = {
    "librdkafka": [sys.executable, str(_FOLDER / "with_librdkafka.py")],
    "kafka-python": [sys.executable, str(_FOLDER / "with_kafka_python.py")],
    **{library: [*_JAVA, main_class] for library, main_class in _MAIN_CLASSES.items()},
}
_DUMP = ("--app-dump", r'''find "$APP_STATE_ROOT" -type l -printf "%l\n"''')
_INVOICES = ("--app-output", "invoices")
_ONCE = ("--guarantee", "exactly-once")
_ORDERS_OF_CUSTOMERS = (
    "--app-key",
    "{uuid}",
    "--app-record",
    '{"id": "{uuid}", "customer": "customer-{key}"}',
    "--app-topic-key",
    "customers=customer-{key}",
    "--app-topic-record",
    'customers={"name": "Customer {key}"}',
)


@dataclass(frozen=True)
class Program:
    """`case` must fail for the wrong variant. It is requested if it is no default case.

    Without `outputs`, the programs of kafka-python have a dump, and the others write `invoices`.
    """

    name: str
    library: str
    case: str
    flags: tuple[str, ...] = ()
    inputs: str = "orders"
    outputs: tuple[str, ...] = ()

    @property
    def needs_maven(self):
        return self.library in _MAIN_CLASSES

    def build(self):
        """Compile the program, if it is in Java and has not been compiled."""
        if not self.needs_maven:
            return
        is_compiled = (_TARGET / "classes" / f"{_MAIN_CLASSES[self.library]}.class").is_file()
        if not (is_compiled and (_TARGET / "dependency").is_dir()):
            build = ["mvn", "-q", "compile", "dependency:copy-dependencies"]
            subprocess.run(build, cwd=_TARGET.parent, check=True)

    def arguments(self, variant, *, is_alone=False):
        """Return the arguments of `kafka-chaos run`."""
        cases = ["--app-cases", self.case if is_alone else f"default,{self.case}"]
        is_sink = self.library == "kafka-python"
        return [
            "--app",
            shlex.join([*_COMMANDS[self.library], self.name, variant]),
            "--app-input",
            self.inputs,
            *(self.outputs or (_DUMP if is_sink else _INVOICES)),
            *self.flags,
            *(cases if is_alone or CASES[self.case].is_on_request else ()),
            *(("--app-stuck-after", "15s") if is_alone else ()),
        ]


PROGRAMS = {
    program.name: program
    for program in (
        Program("auto_commit", "librdkafka", "kill-before-produce"),
        Program("acks_1", "librdkafka", "leader-deposed"),
        Program("ignored_send_error", "librdkafka", "writes-refused"),
        Program("reset_to_latest", "librdkafka", "kill-before-first-commit"),
        Program("parallel_commits", "librdkafka", "kill-with-backlog"),
        Program("offsets_outside_transaction", "librdkafka", "kill-after-end-txn", _ONCE),
        Program("no_idempotence", "librdkafka", "request-failed", ("--app-ordered",)),
        Program("no_flush_on_revoke", "librdkafka", "instance-joins"),
        Program("no_flush_on_sigterm", "librdkafka", "sigterm"),
        Program("drops_on_revoke", "librdkafka", "rebalance-in-outage"),
        Program("keeps_failed_producer", "librdkafka", "producer-forgotten"),
        Program("consecutive_offsets", "librdkafka", "transactional-input"),
        Program("ignored_timeout", "librdkafka", "delivery-timeout", ("--app-outage", "25s")),
        Program("no_deduplication", "kafka-python", "kill-before-commit", _ONCE),
        Program("deduplication_by_offset", "kafka-python", "duplicate-input", _ONCE),
        Program("check_then_insert", "kafka-python", "frozen", _ONCE),
        Program("read_uncommitted", "kafka-python", "aborted-input"),
        Program("poison_pill", "kafka-python", "malformed-input"),
        Program("send_not_awaited", "java", "kill-before-produce"),
        Program("acks_0", "java", "leader-deposed"),
        Program(
            "skips_while_connecting",
            "librdkafka",
            "kill-before-first-commit",
            # A second instance would lose its first batch whenever it got partitions.
            ("--app-instances", "1"),
            outputs=(*_INVOICES, *_DUMP),
        ),
        Program(
            "waits_for_failed_send", "librdkafka", "writes-refused", ("--app-stuck-after", "20s")
        ),
        Program(
            "routes_then_stores",
            "librdkafka",
            "kill-after-commit",
            outputs=("--app-output", "approved,rejected", *_DUMP),
        ),
        # The kill before the first commit empties the table too, but every input is then replayed.
        Program("recreates_table", "kafka-python", "kill-before-commit"),
        Program(
            "join_at_least_once",
            "streams",
            "kill-before-commit",
            (*_ONCE, *_ORDERS_OF_CUSTOMERS),
            inputs="orders,customers",
        ),
    )
}


_SAME_TWIN = {
    "ignored_send_error": "auto_commit",
    "reset_to_latest": "auto_commit",
    "no_flush_on_sigterm": "no_flush_on_revoke",
    "acks_0": "send_not_awaited",
}
"""Correcting these gives the same code, settings and flags as correcting another program."""


def _result(program, variant, store, *, is_alone):
    if variant == "right":
        program = PROGRAMS[_SAME_TWIN.get(program.name, program.name)]
    is_alone = is_alone and variant == "wrong"
    folder = store / f"{program.name}-{variant}{'-alone' * is_alone}"
    return _run(program.arguments(variant, is_alone=is_alone), folder)


def _run(words, folder):
    file = folder / "latest" / "verdict.json"
    if not file.is_file():
        command = [sys.executable, "-m", "kafka_chaos", "run", *words]
        subprocess.run([*command, "--store", folder], check=False)
    verdict = json.loads(file.read_text()) if file.is_file() else {}
    cases = verdict.get("app", {}).get("cases", ())
    return {
        "verdict": verdict.get("verdict"),
        "failed": [case["name"] for case in cases if case["state"] == "failed"],
        "timing_s": {k: v for k, v in verdict.get("timing_s", {}).items() if ":" not in k},
    }


def _compare_imitations(names, store):
    runs = {
        f"{name}-{variant}": PROGRAMS[name].arguments(variant, is_alone=True)
        for name in names
        if CASES[PROGRAMS[name].case].imitation
        for variant in ("wrong", "right")
    }
    results = {name: {"real": _run(words, store / f"{name}-alone")} for name, words in runs.items()}
    with launch() as cluster:
        for name, words in runs.items():
            outside = [*words, "--bootstrap", cluster.bootstrap]
            results[name]["imitated"] = _run(outside, store / f"{name}-imitated")
    sys.stdout.write(json.dumps(results, indent=2) + "\n")
    different = sum(
        any(of["real"][key] != of["imitated"][key] for key in ("verdict", "failed"))
        or of["real"]["verdict"] is None
        for of in results.values()
    )
    return exit_code([Goal(name="programs with another result", measured=different, at_most=0)])


def _compare_lanes(names, store, lanes, *, is_alone):
    results = {}
    for name, variant in product(names, ("wrong", "right")):
        program = PROGRAMS[_SAME_TWIN.get(name, name) if variant == "right" else name]
        words = program.arguments(variant, is_alone=is_alone)
        if "--app-dump" in words:
            continue
        if is_alone:
            words[words.index("--app-cases") + 1] += ",response-lost,connections-reset"
        stem = f"{program.name}-{variant}{'-few' * is_alone}"
        results[f"{name}-{variant}"] = {
            count: _run([*words, "--app-lanes", count], store / f"{stem}-lanes-{count}")
            for count in (lanes, "1")
        }
    sys.stdout.write(json.dumps(results, indent=2) + "\n")
    different = sum(
        (own["verdict"], set(own["failed"])) != (other["verdict"], set(other["failed"]))
        or own["verdict"] is None
        for own, other in map(dict.values, results.values())
    )
    return exit_code([Goal(name="programs with another result", measured=different, at_most=0)])


def main(arguments):
    """Print one JSON document; return 1 if two bugs are missed, or a twin is not VALID."""
    parser = argparse.ArgumentParser(prog="kafka-chaos bench checklist", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME")
    parser.add_argument("--store", type=Path, default=Path("runs", "bench-checklist"))
    parser.add_argument("--alone", action="store_true")
    parser.add_argument("--imitated", action="store_true")
    parser.add_argument("--lanes", metavar="N|auto")
    options = parser.parse_args(arguments)
    if unknown := set(options.names) - set(PROGRAMS):
        parser.error(f"unknown: {', '.join(sorted(unknown))}; choose from {', '.join(PROGRAMS)}")
    for name in options.names or PROGRAMS:
        PROGRAMS[name].build()
    if options.lanes:
        names = options.names or PROGRAMS
        return _compare_lanes(names, options.store, options.lanes, is_alone=options.alone)
    if options.imitated:
        return _compare_imitations(options.names or PROGRAMS, options.store)
    results = {
        name: {
            each: _result(PROGRAMS[name], each, options.store, is_alone=options.alone)
            for each in ("wrong", "right")
        }
        for name in options.names or PROGRAMS
    }
    sys.stdout.write(json.dumps(results, indent=2) + "\n")
    missed = sum(PROGRAMS[name].case not in of["wrong"]["failed"] for name, of in results.items())
    accused = sum(of["right"]["verdict"] != "VALID" for of in results.values())
    return exit_code(
        [
            Goal(name="bugs not found in their case", measured=missed, at_most=1),
            Goal(name="twins that are not VALID", measured=accused, at_most=0),
        ]
    )

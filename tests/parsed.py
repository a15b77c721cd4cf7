"""The typed records of a run folder, built from JSON data."""

from harness.journals.faults import FAULT_EVENTS, by_decision, combined
from harness.journals.parsing import parse
from harness.journals.run_info import RunInfo


def info_of(document):
    return parse(RunInfo, document)


def decided_faults(lines):
    return by_decision(parse_faults(lines))


def parse_faults(lines):
    return combined(FAULT_EVENTS.parse(lines))

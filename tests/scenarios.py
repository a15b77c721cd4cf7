"""Build scenarios as the command line and as `kafka_chaos.run` do."""

import json

from harness.core.settings.record import settings_of
from kafka_chaos.configuration.configure import configure
from kafka_chaos.configuration.setting_fields import read_document, read_fields
from kafka_chaos.configuration.setting_text import read_flags


def scenario_of(flags, topic=None):
    """`flags` has values by the names of flags, with underscores."""
    return configure(read_flags(flags).replace(topic=topic))


def configured(scenario, **arguments):
    return configure(read_fields(scenario, **arguments))


def document_of(scenario):
    """Return a scenario's settings as run.json has them."""
    return json.loads(json.dumps(settings_of(scenario).document()))


def restored(scenario):
    return configure(read_document(document_of(scenario)))


def in_format_1(document):
    """Return a run's settings as releases up to 1.3.0 stored them."""
    kept = {key: document[key] for key in document if key not in ("format", "scenario", "program")}
    faults, workload = kept.pop("faults"), document["workload"] | document["program"]
    return {**kept, **faults, "workload": workload}

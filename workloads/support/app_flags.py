"""The settings of the workload `app`."""

from harness.core.workload_settings import Flag

APP_FLAGS = (
    Flag(
        "app",
        "Test your own program, started by this shell command; see docs/guides/applications.md.",
        metavar="COMMAND",
    ),
    Flag("app_service", "Instead of --app, a service of the --compose file.", metavar="NAME"),
    Flag("app_instances", "Number of instances of the program. Default: 2."),
    Flag("app_input", "The topics that the program reads.", metavar="TOPIC,…"),
    Flag(
        "app_feed",
        "Instead of --app-input, a command that stores each line of its stdin, and then prints "
        "its id; or a URL that each input is posted to.",
        metavar="COMMAND|URL",
    ),
    Flag(
        "app_record",
        "Template of an input, with {id}, {uuid} or {number}, or @FILE.",
        metavar="TEMPLATE",
    ),
    Flag(
        "app_key",
        "Template of an input's key, none, or a binary number such as int64:{number}. "
        "Default: {key}.",
        metavar="TEMPLATE",
    ),
    Flag("app_key_schema", "Encode the key by this Avro schema.", metavar="FILE[#NAME]"),
    Flag(
        "app_partitioner",
        "How keys are placed in the input's partitions. Default: murmur2, as in Java.",
    ),
    Flag("app_header", "A header of each input. Repeatable.", metavar="NAME=TEMPLATE"),
    Flag(
        "app_schema",
        "Encode the JSON template by this .avsc, .proto or .json schema.",
        metavar="FILE[#NAME]",
    ),
    Flag(
        "app_registry",
        "The schema registry: a URL, or a service of the --compose file.",
        metavar="URL|NAME",
    ),
    Flag("app_register_schemas", "Permit new schemas in a registry outside the run's services."),
    Flag("app_topic_record", "--app-record for one topic.", metavar="TOPIC=TEMPLATE"),
    Flag("app_topic_key", "--app-key for one topic.", metavar="TOPIC=TEMPLATE"),
    Flag("app_topic_header", "--app-header for one topic.", metavar="TOPIC/NAME=TEMPLATE"),
    Flag(
        "app_topic_schema",
        "--app-schema for one input or output, or for its keys.",
        metavar="TOPIC[/key]=FILE",
    ),
    Flag(
        "app_joined",
        "Inputs that get a record with the id of each record of the first input.",
        metavar="TOPIC,…",
    ),
    Flag(
        "app_setup",
        "A command that runs once before the program, such as a migration.",
        metavar="COMMAND",
    ),
    Flag(
        "app_endpoint",
        "Record the program's HTTP requests to this address as an output.",
        metavar="HOST:PORT|auto",
    ),
    Flag("app_endpoint_response", "The endpoint's response. Default: {}.", metavar="JSON"),
    Flag(
        "app_endpoint_status",
        "The endpoint's statuses in the case endpoint-refuses. Default: 401,429.",
        metavar="STATUS,…",
    ),
    Flag(
        "app_outage",
        "For how long the checklist takes a dependency or the input away. Default: 35s, and once "
        "330s for Java.",
        field="app_outage_s",
    ),
    Flag("app_output", "The topics that the program writes.", metavar="TOPIC,…"),
    Flag(
        "app_dump",
        "A command that prints what the program has stored, one record per line.",
        metavar="COMMAND",
    ),
    Flag(
        "app_require",
        "The outputs that must each have every input: all, any, or a list such as "
        "'dump,invoices|dead'. Default: what the program does in a calm period. With "
        "--app-expect, those that the queries must check.",
        metavar="OUTPUT,…",
    ),
    Flag(
        "app_expect",
        "A query on the inputs that gives the right result; see docs/guides/results.md.",
        metavar="SQL",
    ),
    Flag("app_actual", "A query on the outputs that must give the same rows.", metavar="SQL"),
    Flag(
        "app_where",
        "Instead of both queries, for a filter: exactly the inputs that match must come out.",
        metavar="CONDITION",
    ),
    Flag(
        "app_tolerance",
        "By how much a fraction, or a named column, may differ: 0.01, 0.1% or total=0.01,….",
        metavar="[COLUMN=]AMOUNT,…",
    ),
    Flag(
        "app_event_gap",
        "Let the event time jump by this much after every 960 inputs, so that sessions end.",
        field="app_event_gap_s",
    ),
    Flag(
        "app_close_windows",
        "Before each comparison, send inputs whose event time is this much later.",
        field="app_close_windows_s",
    ),
    Flag("guarantee", "How often each input must reach the output. Default: at-least-once."),
    Flag(
        "app_cases",
        "Try only these cases of the checklist; `list cases` names them. `default` and `all` "
        "stand for several.",
        metavar="CASE,…",
    ),
    Flag("app_ordered", "Also require the order of the inputs of each key."),
    Flag(
        "app_ready_within",
        "Time limit for the program's first output. Default: 90s.",
        field="app_ready_within_s",
    ),
    Flag(
        "app_stuck_after",
        "The program is stuck after this long without progress. It must exceed its session "
        "and transaction timeouts. Default: 90s.",
        field="app_stuck_after_s",
    ),
    Flag(
        "app_liveness",
        "Your liveness probe restarts a process that does no work for this long. The run does the "
        "same, and a hang then fails no case.",
        field="app_liveness_s",
    ),
    Flag("fail_fast", "Skip the remaining cases of the checklist once one has failed."),
)
